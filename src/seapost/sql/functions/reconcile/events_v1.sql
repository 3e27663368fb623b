-- Purpose: returns those of these events that the outbox has, purged or not, with their keys. An event at or below the
-- horizon may have been forgotten, and is returned without a key.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.reconcile_events_v1(p_event_ids uuid[])
returns table (event_id uuid, order_key text, revision bigint)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
begin
    if (cardinality(p_event_ids) <= 10000) is not true then
        raise exception using errcode = 'SP013', message = 'p_event_ids must have at most 10000 items';
    end if;
    return query
    select u.id, k.order_key, k.revision
    from unnest(p_event_ids) as u (id) left join lateral seapost.ordering_key_of(u.id) as k on true
    where k.revision is not null or u.id <= (select h.event_id from seapost.outbox_horizon as h);
end $$;
