-- Purpose: notes in a dispatcher's heartbeat that the function of one of its attempts is overdue, and where (DLV-23).
-- Locks: the dispatcher_heartbeat row.
-- Errors: none.
create or replace function seapost.dispatcher_overdue_v1(
    p_destination text, p_owner text, p_event_id uuid, p_attempt_id bigint, p_place text
)
returns void
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    update seapost.dispatcher_heartbeat as h
    set overdue_event_id = p_event_id, overdue_attempt_id = p_attempt_id, overdue_place = left(p_place, 200)
    where h.destination = p_destination and h.owner = p_owner
$$;
