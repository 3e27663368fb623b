-- Purpose: gives the requeued deliveries of serial queues their standing, from their last attempt that was tried
-- (ORD-02).
--   0  it has not been tried.
--   1  it has failed, and later events wait for it. So it backs off for 3 s at most, and longer only if the failure
--      lasts. One that has been lost three times in a row may kill its worker, and keeps its whole backoff.
--   2  as 1, but stored by 0.14.0, which let later events pass it.
--   3  it has asked to wait, or waits for an earlier revision. It is overtaken.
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
    v_routes constant int[] := array(select m.member_id from seapost.line_members as m
                                     where m.destination = p_destination);
begin
    with tried as materialized (
        select r.row_id, (f.error_code = 'revision_gap' or f.failure ~ '^event.* (later|delay)') is true as is_waiting,
            f.error_code = 'lease_expired' and r.lost_count >= 3 as is_deadly
        from unnest(p_event_ids) as e (event_id)
        cross join lateral (
            select r.ctid as row_id, r.member_id, r.lost_count from seapost.delivery_ready as r
            where r.event_id = e.event_id and r.destination = p_destination limit 1) as r
        cross join lateral seapost.line_last_try(e.event_id, p_destination) as f
        where r.member_id = any (v_routes))
    update seapost.delivery_ready as u
    set (standing, available_at) = (
        select case when t.is_waiting then 3 else 1 end,
            least(u.available_at, case when not (t.is_waiting or t.is_deadly)
                then seapost.clock_now() + interval '3 seconds' * (1 + u.attempt_count / 20) end)
        from tried as t where t.row_id = u.ctid)
    where u.ctid = any (array(select t.row_id from tried as t));
end $$;
