-- Purpose: a subscriber remembers each ordered key, what it takes and whom it expects. A producer remembers each
-- chain's stream, and for whom it republishes (docs/decisions/0033).

lock table seapost.stream_subscription;  -- intake takes it first

alter table seapost.stream_subscription
    add column event_types text[] collate "C",  -- null in these three: no restriction
    add column destinations text[] collate "C",
    add column producers text[] collate "C",
    add column capacity int not null default 0,  -- events that can be released before the backlogs are counted again
    add column capacity_destinations text[] collate "C" not null default '{}';
alter table seapost.stream_source
    add column names text[] collate "C" not null default '{}',
    add column upstream jsonb not null default '[]',  -- see stream_upstream
    add column is_former boolean not null default false;  -- its destination was renamed, and another chain continues it
alter table seapost.stream_link  -- both are set on linking, unless it was dismissed
    add column previous_at timestamptz,
    add column branch_at timestamptz;

-- A chain begins a branch whenever its producer finds itself in another database or server process. Branches that
-- follow each other are one source. Branches that overlap in time are different producers.
create table seapost.stream_branch (
    chain_id uuid not null,
    source_id uuid not null,  -- the chain_id in the subscriber's other tables
    began_at timestamptz not null,  -- by the producer's clock, like last_at
    last_at timestamptz not null,
    stream text collate "C" not null,
    primary key (chain_id, began_at, stream)
) with (fillfactor = 50);

-- What is known of a subscription's start besides its row, which `dismiss stopped` deletes.
create table seapost.stream_start (
    start_at timestamptz,  -- of an ended subscription
    is_unknown boolean not null default false,  -- the broker knew the subscriber before this database did
    stream text collate "C" primary key,
    subscriber text collate "C" not null
);

-- The events that intake has appended under each delivery set. A destination that is routed later lacks them.
create table seapost.stream_taken (
    first_at timestamptz not null,  -- in the lowest event ID
    last_at timestamptz not null,  -- in the highest
    taken_at timestamptz not null,
    definition_id int not null,
    stream text collate "C" not null,
    kind text collate "C" not null,
    withheld text[] collate "C" not null default '{}',  -- destinations that the subscription left out
    settled text[] collate "C" not null default '{}',  -- destinations that have had a replay, or go without
    primary key (stream, kind, definition_id, withheld)
) with (fillfactor = 50);

-- The times of the manifests whose events of a kind were skipped, and have not been asked for since.
create table seapost.stream_skip (
    chain_id uuid not null,
    stream text collate "C" not null,
    kind text collate "C" not null,
    periods tstzmultirange not null,
    primary key (chain_id, stream, kind)
) with (fillfactor = 50);

alter table seapost.stream_event
    add column chain_id uuid,
    add column is_first boolean not null default false,  -- listed by its first publication, not by a replay
    add column hold text collate "C" check (hold in ('late', 'forked', 'passed')),  -- passed: by an operator
    add column held_place bigint;  -- while it is late or forked, when it has no place
create index stream_event_other on seapost.stream_event (stream, key_hash, place) where key_hash is not null;

-- The highest revision of each key that intake has released to an ordered destination, from any stream. It is stored by
-- consumer, which outlives the rename of a destination.
create table seapost.stream_key (
    event_id uuid not null,
    revision bigint not null,
    revision_before_pause bigint not null default 0,
    paused_at timestamptz,  -- of the destination, at the last release
    listed_at timestamptz,  -- of the last release, like chain_id
    chain_id uuid,
    key_hash text collate "C" not null,
    producer text collate "C" not null,
    consumer text collate "C" not null,
    order_key text collate "C" not null,
    primary key (key_hash, producer, consumer)
) with (fillfactor = 80);

-- The keys with events that a restored producer has lost. An empty hash stands for the fork itself.
create table seapost.stream_fork (
    forked_at timestamptz not null,  -- the first manifest after the restore
    stream text collate "C" not null,
    key_hash text collate "C" not null,
    primary key (key_hash, stream)
);

-- Where a key stood when its fork was dismissed. Later events sort after this revision, even if they reuse a lower one.
create table seapost.stream_lost_revision (
    event_id uuid not null,
    revision bigint not null,
    order_key text collate "C" not null,
    primary key (order_key, event_id)
);

-- origin: it came from this stream and has a route to one. skipped: it was late, and an operator gave it up.
create table seapost.stream_mark (
    event_id uuid not null,
    stream text collate "C" not null,
    mark text collate "C" not null check (mark in ('origin', 'skipped')),
    primary key (event_id, stream, mark)
);

insert into seapost.stream_key (event_id, revision, listed_at, key_hash, producer, consumer, order_key)
select distinct on (4, 5, 6) e.event_id, e.aggregate_revision, e.created_at,
    left(encode(sha256(convert_to(e.order_key, 'UTF8')), 'hex'), 16), e.producer, m.consumer_name, e.order_key
from (select e.event_id, e.aggregate_revision, e.created_at, e.aggregate_kind || '/' || e.aggregate_id as order_key,
          coalesce(convert_from(e.envelope, 'UTF8')::json ->> 'producer', '') as producer, d.member_id
      from seapost.event as e join seapost.delivery as d on d.event_id = e.event_id
      union all  -- a purged event has no deliveries, so it counts for the active routes of its type
      select a.event_id, a.aggregate_revision, null, k.aggregate_kind || '/' || a.aggregate_id, k.producer, m.member_id
      from seapost.archived_event as a
      join seapost.archived_kind as k on k.kind_id = a.kind_id
      join seapost.delivery_set_member as m on (m.event_type, m.schema_version) = (k.event_type, k.schema_version)
      join seapost.delivery_set_version as v on v.definition_id = m.definition_id and v.status = 'active'
      where m.mandatory and not exists (select from seapost.event as e where e.event_id = a.event_id)) as e
join seapost.delivery_set_member as m on m.member_id = e.member_id and m.projection_name is null
join seapost.destination_setting as s on s.destination = m.destination and s.ordered
where exists (select from seapost.stream_subscription)
order by 4, 5, 6, e.aggregate_revision desc, e.event_id desc;

-- Nothing says which stream an event came from. The present routes count as having had them all.
insert into seapost.stream_taken (first_at, last_at, taken_at, definition_id, stream, kind)
select greatest(e.first_at, s.start_at), e.last_at, v.activated_at, v.definition_id, s.stream, e.kind
from (select e.event_type || ' ' || e.schema_version as kind, min(t.moment) as first_at, max(t.moment) as last_at
      from (select e.event_id, e.event_type, e.schema_version from seapost.event as e
            union all
            select a.event_id, k.event_type, k.schema_version
            from seapost.archived_event as a join seapost.archived_kind as k on k.kind_id = a.kind_id) as e
      cross join lateral to_timestamp(
          ('x' || left(replace(e.event_id::text, '-', ''), 12))::bit(48)::bigint / 1000.0) as t (moment)
      where exists (select from seapost.stream_subscription) group by 1) as e
join seapost.stream_subscription as s on s.start_at <= e.last_at
join seapost.delivery_set_version as v on v.status = 'active';

create table seapost.stream_republication (  -- written before its replay job
    idempotency_key text collate "C" primary key,
    subscriber text collate "C" not null  -- `*`: all
);

alter table seapost.stream_unsent add column subscriber text collate "C";  -- null: all
alter table seapost.stream_chain
    add column stream text collate "C",  -- null until a publisher has started
    add column home text,  -- the database and server process in which a publisher last started
    add column branch json,  -- as in its messages; see stream_open_v1
    add column producer text collate "C";  -- null: the applications that route to the destination
