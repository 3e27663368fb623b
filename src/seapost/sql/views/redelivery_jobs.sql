-- Purpose: redeliver, replay, reconcile and retire jobs, with the confirmed preview and their progress (RTY-07).
create view seapost.redelivery_jobs as
select j.job_id, j.idempotency_key, j.kind, j.selection, j.as_of, j.preview, j.case_id, j.started_by, j.started_at,
       j.authorization_id, j.last_event_id, j.processed, j.state, j.ended_at
from seapost.redelivery_job as j;
