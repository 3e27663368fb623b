-- Purpose: stream destinations, their subscribers, and messages ingested from other senders (docs/decisions/0033).

-- The producer's side. Each destination has one chain of manifests, which list the events that the broker confirmed.
create table seapost.stream_chain (
    destination text collate "C" primary key,
    chain_id uuid not null,
    head_id uuid,  -- random, so that a restored database cannot repeat the ID of a manifest that it has lost
    head_at timestamptz,
    heartbeat_at timestamptz not null default '-infinity',
    expired_at timestamptz  -- the time of the last manifest that retention has deleted
) with (fillfactor = 10);

create table seapost.stream_manifest (
    recorded_at timestamptz not null,  -- strictly increasing within a chain
    event_count int not null,
    destination text collate "C" not null,
    body text not null,
    primary key (destination, recorded_at)
);

create table seapost.stream_unsent (  -- manifests that the broker has yet to confirm
    recorded_at timestamptz not null,
    due_at timestamptz not null,
    destination text collate "C" not null,
    primary key (destination, recorded_at)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000);

-- The subscriber's side. The subscription's row lock guards the stream's rows in all of these tables.
create table seapost.stream_subscription (
    stream text collate "C" primary key,
    subscriber text collate "C" not null,
    start_at timestamptz not null,  -- -infinity: the beginning
    grace interval not null,  -- how long a listed message may take before it counts as missing
    created_at timestamptz not null,
    checked_at timestamptz not null,  -- the last read of the broker
    paused_at timestamptz,  -- the last time that backpressure prevented one
    lag bigint,
    routes_digest bytea  -- of the routes at the last intake; another makes it examine the blocked events again
) with (fillfactor = 10);

create table seapost.stream_source (  -- a producer's chain
    stream text collate "C" not null,
    chain_id uuid not null,
    floor_at timestamptz not null,  -- earlier manifests are not owed: they precede the start, or were accounted for
    heard_at timestamptz,  -- null: an operator has said that the producer is gone
    is_unordered boolean not null default false,
    primary key (stream, chain_id)
) with (fillfactor = 10);

-- missing: named by a successor or a heartbeat. waiting: its predecessor is not linked. ready: it can be linked.
-- linked: its events, and those of all its predecessors, are in the outbox or in stream_event.
create table seapost.stream_link (
    manifest_id uuid not null,
    chain_id uuid not null,
    previous_id uuid,
    recorded_at timestamptz not null,
    noticed_at timestamptz not null,
    stream text collate "C" not null,
    state text collate "C" not null check (state in ('missing', 'waiting', 'ready', 'linked')),
    document jsonb,
    primary key (manifest_id, stream)
);
create index stream_link_chain on seapost.stream_link (chain_id, recorded_at) where state = 'linked';
create index stream_link_open on seapost.stream_link (stream, state, recorded_at) where state <> 'linked';
create index stream_link_waiting on seapost.stream_link (previous_id) where state = 'waiting';

create table seapost.stream_event (  -- an event that was listed or has arrived, until it is in the outbox
    event_id uuid not null,
    place bigint,  -- the order of release; null while an ordered event waits for its manifest
    listed_at timestamptz,
    noticed_at timestamptz not null,
    is_blocked boolean not null default false,  -- has no route, or follows a missing or blocked event of its key
    stream text collate "C" not null,
    kind text collate "C" not null,  -- event type, a space, schema version
    key_hash text collate "C",
    envelope bytea,  -- null until it arrives
    primary key (event_id, stream)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000,
    autovacuum_analyze_threshold = 2147483647);
create index stream_event_arrived on seapost.stream_event (stream, place) where envelope is not null and not is_blocked;
create index stream_event_key on seapost.stream_event (key_hash, place) where envelope is null or is_blocked;
create sequence seapost.place_seq as bigint;  -- named after its column, so that `doctor` checks it

create table seapost.stream_rejection (
    received_at timestamptz not null,
    event_id uuid,
    stream text collate "C" not null,
    reason text collate "C" not null check (reason in ('signature', 'unreadable', 'conflict', 'expired', 'refused')),
    digest bytea not null check (digest = sha256(body)),  -- a generated column cannot be a replica identity
    headers text not null default '{}',  -- JSON, but not jsonb, which cannot hold every string
    body bytea not null,
    primary key (stream, digest)
);
create index stream_rejection_event on seapost.stream_rejection (event_id) where event_id is not null;

create table seapost.ingested_message (
    event_id uuid not null,
    source text collate "C" not null check (length(source) between 1 and 200),
    id_digest bytea not null,
    content_digest bytea not null,
    primary key (source, id_digest)
);
create index ingested_message_event on seapost.ingested_message (event_id);
