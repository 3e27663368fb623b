-- Purpose: non-empty archives, and whether each allows purging: it must be sealed, test-restored and approved with the
-- same manifest, and not be written off. `lost_count` events had been purged when it was written off.
create view seapost.archives as
select a.archive_id, a.source_kind, a.source_id, a.location, a.started_at, a.archived_before, a.sealed_at,
       a.registered_count, a.member_count,
       encode(a.source_digest, 'hex') as source_sha256, encode(a.manifest_digest, 'hex') as manifest_sha256,
       b.approved_at, b.approved_by, a.written_off_at, a.lost_count
from seapost.archive as a
left join lateral (
    select r.approved_at, r.approved_by from seapost.recovery_baseline as r
    where r.archive_id = a.archive_id and r.manifest_digest = a.manifest_digest
    order by r.baseline_id desc limit 1) as b on true
where a.archive_id <> 0 and (a.sealed_at is not null or a.registered_count > 0);  -- 0: see retention_erase
