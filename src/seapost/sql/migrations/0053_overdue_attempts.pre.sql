-- Purpose: the attempt whose function a dispatcher last found overdue, and the line that it had reached (DLV-23).

alter table seapost.dispatcher_heartbeat
    add column overdue_event_id uuid, add column overdue_attempt_id bigint, add column overdue_place text;
