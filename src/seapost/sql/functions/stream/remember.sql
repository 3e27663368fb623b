-- Purpose: advances the keys of released events to their positions. A key keeps its highest revision. A late event
-- leaves the key's position in its chain as it is, or the next late event of its own chain would seem to be in order.
-- Locks: the caller holds the advisory lock "intake".
-- Errors: none.
create or replace function seapost.stream_remember(p_positions jsonb, p_event_ids uuid[])
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    insert into seapost.stream_key as k (
        event_id, revision, paused_at, listed_at, chain_id, key_hash, producer, consumer, order_key, newest_id)
    select distinct on (p.key_hash, p.producer, p.consumer) p.event_id, p.revision, p.paused_at,
        max(p.listed_at) over one, p.chain_id, p.key_hash, p.producer, p.consumer, p.order_key,
        (max(p.newest_id::text collate "C") over one)::uuid
    from jsonb_populate_recordset(null::seapost.stream_key, p_positions) as p
    where (p.event_id in (select unnest(p_event_ids))) is true  -- IS TRUE forces a hashed subplan
    window one as (partition by p.key_hash, p.producer, p.consumer)
    order by p.key_hash, p.producer, p.consumer, p.revision desc, p.event_id desc
    on conflict (key_hash, producer, consumer) do update
    set event_id = case when (excluded.revision, excluded.event_id) > (k.revision, k.event_id)
            then excluded.event_id else k.event_id end,
        revision = greatest(k.revision, excluded.revision),
        revision_before_pause = case when k.paused_at = excluded.paused_at
            then k.revision_before_pause else k.revision end,
        listed_at = case when excluded.revision < k.revision and excluded.newest_id < k.event_id
            then k.listed_at else coalesce(excluded.listed_at, k.listed_at) end,
        chain_id = case when excluded.revision < k.revision and excluded.newest_id < k.event_id
            then k.chain_id else coalesce(excluded.chain_id, k.chain_id) end,
        paused_at = excluded.paused_at, newest_id = greatest(k.newest_id, excluded.newest_id);
end $$;
