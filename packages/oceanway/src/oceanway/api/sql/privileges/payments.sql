-- Purpose: the auditor reads payments, and lists those that are not booked. Runs after grants.sql.
grant select on api.payment, api.payment_event to oceanway_auditor;
grant execute on function api.payment_unbooked_v1 to oceanway_auditor;
