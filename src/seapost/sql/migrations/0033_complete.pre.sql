-- Purpose: what a projection version was offered, which archives it has read, and what its proofs may leave out.

create table seapost.projection_offer (  -- delivered from another database and not applied; the producer retries it
    event_id uuid not null,
    projection_name text collate "C" not null,
    projection_version text collate "C" not null,
    primary key (projection_name, projection_version, event_id)
);

create table seapost.projection_archive_read (  -- the source has every event of this archive that the version handles
    projection_name text collate "C" not null,
    projection_version text collate "C" not null,
    manifest_digest bytea not null check (octet_length(manifest_digest) = 32),
    primary key (projection_name, projection_version, manifest_digest),
    foreign key (projection_name, projection_version) references seapost.projection_version
);

create table seapost.projection_waiver (
    waived_at timestamptz not null,
    event_id uuid,
    projection_name text collate "C" not null,
    projection_version text collate "C" not null,
    kind text collate "C" not null check (kind in ('event', 'revision', 'archive', 'legacy_rows', 'lost_event')),
    subject text collate "C" not null,  -- an event's ID, PRODUCER/KIND/ID/REVISION, an archive's name, or a count
    case_id text not null check (length(case_id) between 1 and 200),
    actor text not null,
    check ((kind = 'event') = (event_id is not null)),
    primary key (projection_name, projection_version, kind, subject),
    foreign key (projection_name, projection_version) references seapost.projection_version
);
create index projection_waiver_event on seapost.projection_waiver (event_id) where event_id is not null;

create trigger immutable before update or delete on seapost.projection_waiver
    for each row execute function seapost.refuse_change();
create trigger keep before truncate on seapost.projection_waiver
    for each statement execute function seapost.refuse_change();
