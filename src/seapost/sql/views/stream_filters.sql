-- Purpose: intake takes what any of these rows asks for; null is no restriction. The subscription's own row has the
-- settings of the last process to start, which may be of an earlier release. Internal.
create view seapost.stream_filters as
select s.stream, s.event_types, s.destinations from seapost.stream_subscription as s
union
select w.stream, nullif(w.event_types, '{}'), nullif(w.destinations, '{}') from seapost.stream_subscribers as w;
