-- Purpose: keeps why an attempt failed, in the consumer's words. The text may hold application data, so only the roles
-- that read payloads can read it, and archives leave it out.

alter table seapost.delivery_attempt_finish add column error_message text, add column error_traceback text;
