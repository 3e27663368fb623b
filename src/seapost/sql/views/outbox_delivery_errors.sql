-- Purpose: the message and traceback of each failed attempt that has one. Like payloads, they may hold personal data.
create view seapost.outbox_delivery_errors as
select f.attempt_id, f.event_id, f.error_message, f.error_traceback
from seapost.delivery_attempt_finish as f
where f.error_message is not null or f.error_traceback is not null;
