-- Purpose: records the runs whose facts were archived and purged, so that they are never accepted again.

create table core.purged (
    key text collate "C" primary key,  -- run_id
    archive_digest bytea not null check (octet_length(archive_digest) = 32)  -- names the archive file
);

create trigger purged_immutable before update or delete on core.purged
    for each row execute function core.guard_reject_change();
create trigger run_not_purged after insert on core.run
    for each row execute function core.guard_not_purged('run_id');
