-- Purpose: the projection versions whose serial queue waits at its first event, with that event's last error (ORD-02).
-- `state`:
--   quarantined  it is not tried again.
--   failing      its handler has failed, or its lease has expired twice in a row.
--   retried      it backs off for another reason, such as an outage or a version that is not registered or served.
--   leased       its batch has been leased for over 15 s.
-- A delivery that a cutover has held back is no such event. `is_overtaken`: the version has acknowledged a later event,
-- among the next 1,000 acknowledgements.
-- Locks: none.
-- Errors: none.
create or replace function seapost.line_paused_v2()
returns table (
    line text, destination text, event_id uuid, state text, error_code text, error_ref text, is_overtaken boolean
)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
#variable_conflict use_column
declare
    v_now constant timestamptz := seapost.clock_now();
begin
    return query
    with firsts as materialized (
        select m.*, seapost.line_first(split_part(m.line, '@', 1), split_part(m.line, '@', 2)) as event_id
        from (select m.line, m.destination, array_agg(m.member_id) as routes
              from seapost.line_members as m group by 1, 2) as m)
    select h.line::text, h.destination::text, h.event_id, j.state, coalesce(q.reason, f.error_code)::text,
        coalesce(q.error_ref, f.error_ref)::text, exists (
            select from (select a.event_id, a.destination from seapost.delivery_acknowledgement as a
                         where a.event_id > h.event_id order by a.event_id limit 1000) as a
            cross join lateral (select d.member_id from seapost.delivery as d
                                where d.event_id = a.event_id and d.destination = a.destination limit 1) as d
            where a.destination = h.destination and d.member_id = any (h.routes))
    from firsts as h
    left join lateral (
        select q.reason, q.error_ref from seapost.line_quarantine as q
        where q.destination = h.destination and q.event_id = h.event_id limit 1) as q on true
    left join lateral (
        select r.standing, r.lost_count, r.available_at from seapost.delivery_ready as r
        where r.event_id = h.event_id and r.destination = h.destination limit 1) as r on true
    left join lateral (
        select l.lost_count, s.started_at from seapost.delivery_lease as l
        join seapost.delivery_attempt_start as s on s.event_id = l.event_id and s.attempt_id = l.attempt_id
        where l.event_id = h.event_id and l.destination = h.destination limit 1) as l on true
    left join lateral seapost.line_last_try(h.event_id, h.destination) as f on true
    cross join lateral (
        select case
            when q.reason is not null then 'quarantined'
            when r.standing is null and l.started_at is null or r.standing = 0 then null
            when f.error_code = 'lease_expired' and coalesce(r.lost_count, l.lost_count) >= 2
                or f.failure ~ '^event( may_have_applied)?( handler)?$'
                and coalesce(f.error_ref, '') !~ '^(database-InvalidArgument-|other_version$)' then 'failing'
            when l.started_at < v_now - interval '15 seconds' then 'leased'
            when r.available_at > v_now - interval '2 seconds'  -- a dispatcher polls; later, the pause is not the cause
                and coalesce(f.error_ref, '') not like 'database-SwitchUnderWay-%' then 'retried' end) as j (state)
    where h.event_id is not null and j.state is not null
    order by 1, 2;
end $$;
