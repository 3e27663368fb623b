-- Purpose: records the attempts whose facts were archived and purged, so that they are never accepted again.

create table gateway.purged (
    key text collate "C" primary key,  -- execution_attempt_id
    archive_digest bytea not null check (octet_length(archive_digest) = 32)  -- names the archive file
);

create trigger purged_immutable before update or delete on gateway.purged
    for each row execute function gateway.guard_reject_change();
create trigger route_binding_not_purged after insert on gateway.route_binding
    for each row execute function gateway.guard_not_purged('execution_attempt_id');
