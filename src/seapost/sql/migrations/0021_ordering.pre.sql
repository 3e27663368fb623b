-- Purpose: per-key ordering, delayed delivery, assigned revisions and paused destinations (docs/decisions/0028).
-- Blocked and scheduled deliveries stay in delivery_ready, so proofs and retention see them as pending, but they are not in
-- the claim index.

alter table seapost.destination_setting
    add column ordered boolean not null default false,
    add column paused_at timestamptz;

alter table seapost.delivery_ready
    add column blocked boolean not null default false,  -- waits to become the head of its key
    add column scheduled boolean not null default false,  -- delayed by append; a claim clears this after available_at
    add column order_key text collate "C",  -- kind/id of the aggregate; set while blocked, or after a revision_gap retry
    add column revision bigint;

drop index seapost.delivery_ready_claim;
create index delivery_ready_claim on seapost.delivery_ready (destination, suspect, lane, available_at, created_at, event_id)
    where not blocked and not scheduled;
create index delivery_ready_key on seapost.delivery_ready (destination, order_key, revision, event_id) where order_key is not null;
create index delivery_ready_scheduled on seapost.delivery_ready (destination, available_at) where scheduled;

-- The delivery that holds a key: pending, leased or quarantined. A key has several only if they were leased when ordering
-- was enabled.
create table seapost.ordering_head (
    event_id uuid not null,
    revision bigint not null,
    destination text collate "C" not null,
    order_key text collate "C",
    primary key (event_id, destination)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000, autovacuum_analyze_threshold = 2147483647);
-- The predicate is always true. It stops the planner from using this index for a lookup by event and destination.
create index ordering_head_key on seapost.ordering_head (destination, order_key) where order_key is not null;

-- Keys that may need a head. Duplicates are allowed, so that writers never wait for each other.
create table seapost.ordering_signal (
    signal_id bigint generated always as identity,
    destination text collate "C" not null,
    order_key text collate "C" not null,
    primary key (destination, signal_id)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000, autovacuum_analyze_threshold = 2147483647);

create table seapost.aggregate_counter (  -- the last revision that append assigned; it outlives the events
    revision bigint not null,
    producer text collate "C" not null,
    aggregate_kind text collate "C" not null,
    aggregate_id text collate "C" not null,
    primary key (producer, aggregate_kind, aggregate_id)
) with (fillfactor = 90);

-- Above READ COMMITTED, an append locks the active version's row. Updating this column makes it fail with 40001 if its
-- snapshot has an outdated `ordered` setting.
alter table seapost.delivery_set_version add column ordering_changes int not null default 0;
drop trigger forward on seapost.delivery_set_version;
create trigger forward before update of definition_id, delivery_set_version, definition_schema_version,
    digest_algorithm_version, status, registered_at, activated_at, source_release, candidate
    on seapost.delivery_set_version for each row execute function seapost.forward_status();
