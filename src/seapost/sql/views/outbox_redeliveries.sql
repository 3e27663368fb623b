-- Purpose: every generation that a job created, with its operator, case and outcome (RTY-07).
create view seapost.outbox_redeliveries as
select g.event_id, g.destination, g.generation, coalesce(g.outcome, 'queued') as status, g.job_id,
       j.idempotency_key, j.kind,
       a.operator_name, a.case_id, g.created_at, g.finished_at, g.attempt_id, g.receipt_ref,
       encode(g.receipt_digest, 'hex') as receipt_digest
from seapost.delivery_generation as g
left join seapost.redelivery_job as j on j.job_id = g.job_id
left join seapost.redelivery_authorization as a on a.authorization_id = g.authorization_id
where g.job_id is not null;
