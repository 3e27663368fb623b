-- Purpose: records the runs whose facts were archived and purged, so that they are never accepted again.

create table billing.purged (
    key text collate "C" primary key,  -- run_id
    archive_digest bytea not null check (octet_length(archive_digest) = 32)  -- names the archive file
);

create trigger purged_immutable before update or delete on billing.purged
    for each row execute function billing.guard_reject_change();
create trigger settlement_inbox_not_purged after insert or update on billing.settlement_inbox
    for each row execute function billing.guard_not_purged('run_id');
