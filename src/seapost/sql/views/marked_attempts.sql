-- Purpose: the failed attempts whose dispatcher says in the reference if they may have taken effect. Dispatchers up to
-- 0.3.0 do not, and archives do not keep the mark.
create view seapost.marked_attempts as
select f.attempt_id, f.event_id from seapost.delivery_attempt_finish as f where f.is_marked;
