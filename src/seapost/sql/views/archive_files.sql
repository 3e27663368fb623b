-- Purpose: the files of sealed archives of appended events, with the range of event IDs in each.
create view seapost.archive_files as
select a.archive_id, a.location, encode(a.manifest_digest, 'hex') as manifest_sha256, f.name,
       f.first_event_id, f.last_event_id
from seapost.archive as a
join seapost.archive_file as f on f.archive_id = a.archive_id
where a.sealed_at is not null and a.source_kind = 'event';
