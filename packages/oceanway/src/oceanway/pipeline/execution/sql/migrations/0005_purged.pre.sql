-- Purpose: records the runs whose facts were archived and purged, so that they are never accepted again.

create table execution.purged (
    key text collate "C" primary key,  -- run_id
    archive_digest bytea not null check (octet_length(archive_digest) = 32)  -- names the archive file
);

create trigger purged_immutable before update or delete on execution.purged
    for each row execute function execution.guard_reject_change();
create trigger run_execution_not_purged after insert on execution.run_execution
    for each row execute function execution.guard_not_purged('run_id');
