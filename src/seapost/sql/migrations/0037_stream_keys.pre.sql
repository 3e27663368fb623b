-- Purpose: a subscriber remembers each ordered key, what it takes and whom it expects. A producer remembers each
-- chain's stream, and for whom it republishes (docs/decisions/0033).

lock table seapost.stream_subscription;  -- intake takes it first

alter table seapost.stream_subscription
    add column event_types text[] collate "C",  -- null in these three: no restriction
    add column destinations text[] collate "C",
    add column producers text[] collate "C",
    add column room int not null default 0,  -- events that can be released before the backlogs are counted again
    add column room_destinations text[] collate "C" not null default '{}';
alter table seapost.stream_source
    add column names text[] collate "C" not null default '{}',
    add column is_former boolean not null default false;  -- its destination was renamed, and another chain continues it
alter table seapost.stream_link add column previous_at timestamptz;  -- set on linking, unless it was dismissed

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

-- origin: it came from this stream and has a route to one. skipped: it was late, and an operator gave it up.
create table seapost.stream_mark (
    event_id uuid not null,
    stream text collate "C" not null,
    mark text collate "C" not null check (mark in ('origin', 'skipped')),
    primary key (event_id, stream, mark)
);

insert into seapost.stream_key (event_id, revision, listed_at, key_hash, producer, consumer, order_key)
select distinct on (4, 5, 6) e.event_id, e.aggregate_revision, e.created_at,
    left(encode(sha256(convert_to(k.order_key, 'UTF8')), 'hex'), 16),
    coalesce(convert_from(e.envelope, 'UTF8')::json ->> 'producer', ''), m.consumer_name, k.order_key
from seapost.delivery as d
join seapost.destination_setting as s on s.destination = d.destination and s.ordered
join seapost.delivery_set_member as m on m.member_id = d.member_id and m.projection_name is null
join seapost.event as e on e.event_id = d.event_id
cross join lateral (select e.aggregate_kind || '/' || e.aggregate_id) as k (order_key)
where exists (select from seapost.stream_subscription)
order by 4, 5, 6, e.aggregate_revision desc, e.event_id desc;

alter table seapost.stream_unsent add column subscriber text collate "C";  -- null: all
alter table seapost.stream_chain
    add column stream text collate "C",  -- null until a publisher has started
    add column producer text collate "C";  -- null: the applications that route to the destination
