-- Purpose: the projection versions whose line waits, each with the event that it waits for: one that backs off, or the
-- first of a batch that has been leased for over 15 s. A delivery that a cutover has held back is no such event. Also
-- each line's first event that is overtaken because it fails (ORD-02).
-- Locks: none.
-- Errors: none.
create or replace function seapost.line_paused_v1()
returns table (line text, destination text, event_id uuid, state text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_now constant timestamptz := seapost.clock_now();
begin
    return query
    select distinct on (m.line, d.state = 'overtaken') m.line, m.destination, d.event_id, d.state
    from seapost.line_members as m
    cross join lateral (
        select r.event_id, 'retried' as state
        from (select r.event_id, r.available_at from seapost.delivery_ready as r
              where r.member_id = m.member_id and r.standing = 1 and not r.scheduled order by r.event_id limit 1) as r
        where r.available_at > v_now - interval '2 seconds'  -- a dispatcher polls; later, the pause is not the cause
          and (select f.error_ref from seapost.delivery_attempt_start as s
               join seapost.delivery_attempt_finish as f on f.event_id = r.event_id and f.attempt_id = s.attempt_id
               where s.event_id = r.event_id and s.destination = m.destination
               order by s.attempt_id desc limit 1) like 'database-SwitchUnderWay-%' is not true
        union all
        (select r.event_id, 'overtaken' from seapost.delivery_ready as r
         where r.member_id = m.member_id and r.standing = 2 and not r.scheduled order by r.event_id limit 1)
        union all
        select l.event_id, 'leased' from seapost.delivery_lease as l
        where l.destination = m.destination and l.tenant = m.line and l.member_id = m.member_id and exists (
            select from seapost.delivery_attempt_start as s
            where s.event_id = l.event_id and s.attempt_id = l.attempt_id
              and s.started_at < v_now - interval '15 seconds')) as d
    order by m.line, d.state = 'overtaken', d.event_id;
end $$;
