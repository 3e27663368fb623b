-- Purpose: lets an application name, cancel and replace a waiting event (DLY-02, docs/decisions/0039).

create table seapost.named_event (  -- deleted when the event is purged
    event_id uuid primary key,
    is_latest boolean not null,
    name text collate "C" not null,
    previous text collate "C" not null  -- what became of the name's previous event; a repeat gives the same answer
);
create unique index named_event_latest on seapost.named_event (name) where is_latest;

-- A cancellation, a replay and another database's fetch of one event all write its row, so that each sees the others at
-- any isolation level.
create table seapost.cancellation (
    event_id uuid primary key,
    replaced_by uuid,
    cancelled_at timestamptz,  -- null: only a replay or a fetch has written the row
    commit_by timestamptz,  -- the not-before time, from which a projection can read the event without a claim
    is_fetched boolean not null default false
);
create index cancellation_time on seapost.cancellation (cancelled_at) where cancelled_at is not null;
create trigger immutable before update on seapost.cancellation
    for each row when (old.cancelled_at is not null and new is distinct from old)
    execute function seapost.refuse_change();
create trigger keep_rows before delete on seapost.cancellation
    for each row when (old.cancelled_at is not null and not seapost.guard_is_expiring())
    execute function seapost.refuse_change();
create trigger keep before truncate on seapost.cancellation for each statement execute function seapost.refuse_change();
create constraint trigger in_time after update of commit_by on seapost.cancellation deferrable initially deferred
    for each row when (new.commit_by is not null)
    execute function seapost.guard_cancelled_in_time();
create constraint trigger in_time_probe after update of replaced_by on seapost.cancellation
    deferrable initially deferred
    for each row when (old.commit_by is not null)
    execute function seapost.guard_cancelled_in_time();

alter table seapost.delivery_generation  -- null in the generation that ends a cancelled delivery
    alter column job_id drop not null,
    alter column authorization_id drop not null;

create table seapost.stream_cancellation (  -- cancelled revisions that a stream's manifests have yet to list
    event_id uuid not null,
    destination text collate "C" not null,
    entry text,  -- what another stream's manifest said, if this database only relays the cancellation
    primary key (destination, event_id)
);
