-- Purpose: what a message tells a restored subscriber. A heartbeat from the branch that the backup knew confirms
-- that branch: it names all that came before, and the broker has what follows. A producer that the backup did not know
-- needs the same for a branch before this one. A heartbeat is recent by its time, or if the broker had no backlog.
-- Locks: the caller holds the advisory lock "intake".
-- Errors: none.
create or replace function seapost.stream_confirm(p_subscription seapost.stream_subscription, p_document jsonb)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_stream constant text := p_subscription.stream;
    v_chain constant uuid := p_document ->> 'chain';
    v_began constant timestamptz := coalesce(p_document #>> '{branch,at}', 'epoch');
    v_own seapost.stream_position;
begin
    select p.* into v_own from seapost.stream_position as p
    where p.stream = v_stream and (p.restored_at is not null or p.is_incomplete);
    if not found then
        return;
    end if;
    insert into seapost.stream_source (stream, chain_id, floor_at, is_stale, unconfirmed_at)
    values (v_stream, v_chain, p_subscription.start_at, true, case
        when v_own.is_incomplete and v_began > p_subscription.start_at
        then (p_document #>> '{branch,after}')::timestamptz end)
    on conflict do nothing;
    update seapost.stream_source as c
    set unconfirmed_at = case when p_document @> '{"former": true}' then c.unconfirmed_at
            else nullif(c.unconfirmed_at, v_began) end,
        is_stale = c.is_stale and (
            (p_document ->> 'sentAt')::timestamptz >= v_own.restored_at or p_subscription.lag = 0) is not true
    where c.stream = v_stream and c.chain_id = v_chain and not p_document ? 'id'
      and (c.is_stale or c.unconfirmed_at = v_began);
end $$;
