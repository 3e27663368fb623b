-- Purpose: what each of a database's subscribers takes from a stream. An empty array is no restriction.

create table seapost.stream_subscriber (
    seen_at timestamptz not null,  -- -infinity after an orderly stop
    is_replaced boolean not null,  -- a process with this name and destination has since started with other settings
    stream text collate "C" not null references seapost.stream_subscription on delete cascade,
    subscriber text collate "C" not null,
    serves text collate "C" not null,  -- a destination of the process, which tells services apart; empty if it has none
    digest bytea not null,  -- of the three arrays
    event_types text[] not null,
    destinations text[] not null,
    producers text[] not null,
    primary key (stream, subscriber, serves, digest)
) with (fillfactor = 50);
