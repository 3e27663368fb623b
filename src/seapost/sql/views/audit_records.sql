-- Purpose: the audit log of operator actions, such as changes to delivery sets and quarantined deliveries (REF-14).
create view seapost.audit_records as
select a.audit_id, a.occurred_at, a.actor, a.action, a.subject_ref, encode(a.request_digest, 'hex') as request_digest
from seapost.audit_record as a;
