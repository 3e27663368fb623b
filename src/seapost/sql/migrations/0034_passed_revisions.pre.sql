-- Purpose: lets a projection pass over the revisions of event types that it does not handle. It must tell such a
-- revision from a missing one, so events can be found by aggregate and revision. Appends wait for the indexes.

create index event_revision on seapost.event (aggregate_id, aggregate_revision);
create index accepted_event_revision on seapost.accepted_event (aggregate_id, aggregate_revision);
create index archived_event_revision on seapost.archived_event (aggregate_id, aggregate_revision);

create table seapost.remote_revision (  -- the type of an event that another database has and did not deliver here
    revision bigint not null check (revision between 1 and 9007199254740991),
    producer text collate "C" not null,
    aggregate_kind text collate "C" not null,
    aggregate_id text collate "C" not null,
    event_type text collate "C" not null,
    primary key (producer, aggregate_kind, aggregate_id, revision, event_type)
);
create trigger immutable before update or delete on seapost.remote_revision
    for each row execute function seapost.refuse_change();
create trigger keep before truncate on seapost.remote_revision
    for each statement execute function seapost.refuse_change();

alter table seapost.projection_aggregate  -- the revisions below `revision` that have no receipt: their number and sum
    add column passed_count bigint not null default 0,
    add column passed_sum bigint not null default 0;
