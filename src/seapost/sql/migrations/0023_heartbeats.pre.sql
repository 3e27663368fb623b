-- Purpose: what dispatchers report about themselves, for `seapost status` and the console. Delivery depends on neither table.

create table seapost.dispatcher_heartbeat (
    destination text collate "C" not null check (length(destination) between 1 and 100),
    owner text collate "C" not null check (length(owner) between 1 and 64),
    host text not null check (length(host) <= 255),
    process_id int not null,
    lanes int not null,
    state text collate "C" not null check (state in ('running', 'call_failed', 'breaker_open', 'throttled', 'stuck', 'stopped')),
    started_at timestamptz not null,
    seen_at timestamptz not null,
    failed_event_id uuid,  -- of its last retry
    primary key (destination, owner)
) with (fillfactor = 50);

create table seapost.destination_minute (  -- kept for 25 hours
    minute_at timestamptz not null,
    destination text collate "C" not null,
    transaction_id xid8 not null,  -- of the first report; dates snapshots for roles that cannot see xact_start
    acknowledged bigint not null check (acknowledged >= 0),
    failed bigint not null check (failed >= 0),
    latency jsonb not null,  -- histogram: the key k counts deliveries that took about 2^(k/4) ms
    primary key (minute_at, destination)
) with (fillfactor = 80);
