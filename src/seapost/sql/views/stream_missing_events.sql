-- Purpose: events that a manifest lists and that have not arrived within the grace period. None becomes overdue while
-- the broker is not read, or has older messages to read.
create view seapost.stream_missing_events as
select e.stream, e.event_id, split_part(e.kind, ' ', 1) as event_type, e.listed_at, e.noticed_at
from seapost.stream_event as e join seapost.stream_subscription as s on s.stream = e.stream
where e.envelope is null and e.noticed_at <= s.checked_at - s.grace;
