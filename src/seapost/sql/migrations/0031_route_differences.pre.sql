-- Purpose: where the code of running processes differs from the active routes. Delivery does not depend on it.

create table seapost.route_difference (
    kind text collate "C" not null  -- 'declared' is no difference: a running process has this route in its code
        check (kind in ('unapplied', 'changed', 'undeclared', 'unrouted', 'unhandled', 'declared')),
    destination text collate "C" not null check (length(destination) between 1 and 100),
    event_type text collate "C" not null check (length(event_type) <= 200),  -- empty: the whole destination
    schema_version text collate "C" not null check (length(schema_version) <= 100),
    reporter bigint not null default 0,  -- the ID of an appending transaction, which must not wait for a shared row
    definition_id int,  -- the delivery set that was active at the last report
    first_seen_at timestamptz not null,
    seen_at timestamptz not null,
    primary key (kind, destination, event_type, schema_version, reporter)
);
