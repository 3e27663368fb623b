-- Purpose: the events retained by the last purge of each source, with the reason (F70).
create view seapost.retained_events as
select s.source_kind, s.event_id, s.reason from seapost.retention_stay as s;
