-- Purpose: records the attempts whose facts were archived and purged, so that they are never accepted again.

create table metering.purged (
    key text collate "C" primary key,  -- execution_attempt_id
    archive_digest bytea not null check (octet_length(archive_digest) = 32)  -- names the archive file
);

create trigger purged_immutable before update or delete on metering.purged
    for each row execute function metering.guard_reject_change();
create trigger attempt_input_fence_not_purged after insert on metering.attempt_input_fence
    for each row execute function metering.guard_not_purged('execution_attempt_id');
