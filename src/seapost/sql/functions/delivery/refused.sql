-- Purpose: returns the deliveries that an acknowledge, retry or quarantine call did not settle: 'invalid' if the caller
-- still holds the lease, otherwise 'stale'. `p_done` lists the attempts that the call finished. An attempt ID from that
-- list that is paired with another event is also rejected.
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_refused(
    p_destination text, p_event_ids uuid[], p_attempt_ids bigint[], p_tokens uuid[], p_done bigint[]
)
returns table (event_id uuid, attempt_id bigint, result text)
language sql
stable
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
    select g.event_id, g.attempt_id,
        case when exists (
            select from seapost.delivery_lease as l
            where l.event_id = g.event_id and l.destination = p_destination
              and l.attempt_id = g.attempt_id and l.token = g.token offset 0) then 'invalid' else 'stale' end
    from unnest(p_event_ids, p_attempt_ids, p_tokens) as g (event_id, attempt_id, token)
    where (g.attempt_id = any (p_done) and exists (
        select from seapost.delivery_attempt_finish as f
        where f.event_id = g.event_id and f.attempt_id = g.attempt_id offset 0)) is not true
$$;
