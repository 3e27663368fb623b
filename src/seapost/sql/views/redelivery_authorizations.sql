-- Purpose: time-limited permissions to run redelivery jobs (RTY-07).
create view seapost.redelivery_authorizations as
select a.authorization_id, a.operator_name, a.case_id, a.destination, a.granted_by, a.granted_login, a.granted_at,
       a.expires_at, a.revoked_at
from seapost.redelivery_authorization as a;
