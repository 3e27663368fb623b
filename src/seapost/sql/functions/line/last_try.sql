-- Purpose: how the last finished attempt of a delivery ended, apart from those that released it untried (ORD-02).
-- Locks: none.
-- Errors: none.
create or replace function seapost.line_last_try(p_event_id uuid, p_destination text)
returns table (error_code text, error_ref text, failure text)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
begin
    return query
    select f.error_code::text, f.error_ref::text, f.failure::text
    from (select s.attempt_id from seapost.delivery_attempt_start as s
          where s.event_id = p_event_id and s.destination = p_destination order by s.attempt_id desc) as s
    cross join lateral (
        select f.error_code, f.error_ref, f.failure from seapost.delivery_attempt_finish as f
        where f.event_id = p_event_id and f.attempt_id = s.attempt_id limit 1) as f
    where (seapost.delivery_release_kind(f.error_code, f.error_ref, f.failure) in ('untried', 'skipped')) is not true
    order by s.attempt_id desc limit 1;
end $$;
