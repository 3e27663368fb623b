-- Purpose: how many attempts of a delivery were released untried, at a stop, for lack of a slot, or as an earlier
-- event of their run did not finish. They stay in the history, but handlers and the backoff omit them (KEY-08).
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_untried(p_event_id uuid, p_destination text)
returns int
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set plan_cache_mode = force_generic_plan
as $$
begin
    return (
        select count(*) from seapost.delivery_attempt_start as s
        join seapost.delivery_attempt_finish as f on f.event_id = p_event_id and f.attempt_id = s.attempt_id
        where s.event_id = p_event_id and s.destination = p_destination
          and seapost.delivery_release_kind(f.error_code, f.error_ref, f.failure) in ('untried', 'skipped'));
end $$;
