-- Purpose: gives the requeued deliveries of lines their standing, from the history of their attempts (ORD-02).
--   0  it has not been tried.
--   1  it has been tried, and holds its line. So it backs off for 3 s at most, and longer only in a long outage.
--   2  it has failed or killed its worker five times, or failed while such a delivery is unfinished. It is overtaken.
--   3  it has asked to wait, or waits for an earlier revision. It is overtaken.
-- A version that is not registered or not served refuses every event, which is no failure of theirs.
-- Locks: none; the caller has inserted the delivery_ready rows.
-- Errors: none.
create or replace function seapost.line_retried(p_destination text, p_event_ids uuid[])
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    c_failures_max constant int := 5;
    v_routes int[];
    v_has_incident boolean;
begin
    for v_routes in
        select array_agg(m.member_id) from seapost.line_members as m where m.destination = p_destination group by m.line
    loop
        v_has_incident := exists (
            select from unnest(v_routes) as m (member_id) cross join lateral (
                select from seapost.delivery_ready as r
                where r.member_id = m.member_id and r.standing = 2 and not r.scheduled
                  and r.attempt_count >= c_failures_max
                order by r.event_id limit 1) as r);
        with tried as materialized (
            select r.row_id, h.last,
                h.last in ('failed', 'expired') and h.failures >= c_failures_max
                    or h.last = 'other' and least(r.lost_count, r.failure_count) >= c_failures_max as is_exhausted
            from unnest(p_event_ids) as e (event_id)
            cross join lateral (
                select r.ctid as row_id, r.member_id, r.lost_count, r.failure_count from seapost.delivery_ready as r
                where r.event_id = e.event_id and r.destination = p_destination limit 1) as r
            cross join lateral (
                select (array_agg(a.kind order by a.attempt_id desc))[1] as last,
                    count(*) filter (where a.kind in ('failed', 'expired')) as failures
                from (select s.attempt_id, case
                          when seapost.delivery_release_kind(f.error_code, f.error_ref, f.failure)
                              in ('untried', 'skipped') then null
                          when f.error_code = 'revision_gap' or f.failure ~ '^event.* (later|delay)' then 'waits'
                          when f.error_code = 'lease_expired' then 'expired'
                          when f.failure like 'event%'
                              and coalesce(f.error_ref, '') !~ '^(database-InvalidArgument-|other_version$)'
                              then 'failed'
                          else 'other' end as kind
                      from seapost.delivery_attempt_start as s
                      join seapost.delivery_attempt_finish as f
                        on f.event_id = e.event_id and f.attempt_id = s.attempt_id
                      where s.event_id = e.event_id and s.destination = p_destination) as a
                where a.kind is not null) as h
            where r.member_id = any (v_routes) and h.last is not null)
        update seapost.delivery_ready as u
        set (standing, available_at) = (
            select j.standing, least(u.available_at, case when j.standing = 1 then seapost.clock_now()
                + interval '3 seconds' * case t.last when 'other' then 1 + u.attempt_count / 20 else 1 end end)
            from tried as t
            cross join lateral (
                select case
                    when t.last = 'waits' then 3
                    when t.is_exhausted then 2
                    when t.last = 'failed' and (v_has_incident or (select bool_or(o.is_exhausted) from tried as o))
                        then 2
                    else 1 end) as j (standing)
            where t.row_id = u.ctid)
        where u.ctid = any (array(select t.row_id from tried as t));
    end loop;
end $$;
