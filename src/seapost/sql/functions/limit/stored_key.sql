-- Purpose: the limit key of a stored event: the one that it was enqueued with, or else that of its schedule, or null
-- (TSK-28, PER-01). It has no settings, so that the planner inlines it.
-- Locks: none.
-- Errors: none.
create or replace function seapost.limit_stored_key(p_event_id uuid, p_destination text)
returns table (limit_key text)
language sql
stable
as $$
    select coalesce(
        (select seapost.limit_key_of(e.event_type, e.envelope) from seapost.event as e
         where e.event_id = p_event_id and p_destination ~ '^(queue|tasks)-'),
        (select '/' || k.seed from seapost.schedule_tick as k where k.event_id = p_event_id))
$$;
