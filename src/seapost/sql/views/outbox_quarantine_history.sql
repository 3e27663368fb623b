-- Purpose: every quarantine record. `resolved_by_job` is the job that redelivered or retired it (RTY-07).
create view seapost.outbox_quarantine_history as
select q.destination, q.event_id, q.generation, q.reason, q.error_ref as sanitized_error_ref, q.quarantined_at,
       q.acknowledged_at, q.case_id, q.attempt_id, g.job_id as resolved_by_job
from seapost.delivery_quarantine as q
left join seapost.delivery_generation as g
    on g.event_id = q.event_id and g.destination = q.destination and g.generation = q.generation + 1;
