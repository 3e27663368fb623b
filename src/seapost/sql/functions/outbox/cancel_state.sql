-- Purpose: `waiting` if an event can be cancelled, and otherwise the answer of outbox_cancel_v1. Any attempt makes it
-- too late, because one that failed may have had its effect.
-- Locks: none.
-- Errors: none.
create or replace function seapost.outbox_cancel_state(p_event_id uuid)
returns text
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
as $$
begin
    return case
        when exists (select from seapost.cancelled_events as c where c.event_id = p_event_id) then 'already_cancelled'
        when not seapost.outbox_is_known(p_event_id)
            then case when p_event_id <= (select h.event_id from seapost.outbox_horizon as h) then 'too_late'
                      else 'not_found' end
        when exists (select from seapost.delivery_attempt_start as s where s.event_id = p_event_id)
          or exists (select from seapost.cancellation as c where c.event_id = p_event_id and c.is_fetched)
          or exists (select from seapost.publication as p where p.event_id = p_event_id)
          or exists (select from seapost.bootstrap_row as b where b.event_id = p_event_id)  -- its attempts are unknown
          or exists (select from seapost.archived_event as a where a.event_id = p_event_id)
          or not seapost.projection_is_delayed(p_event_id, seapost.clock_now())
             and seapost.outbox_is_projected(p_event_id) then 'too_late'
        else 'waiting' end;
end $$;
