-- Purpose: a schedule's ticks run one at a time at each destination.

create table seapost.schedule_tick (
    event_id uuid primary key,
    seed uuid not null,  -- of its schedule
    period interval  -- how long an attempt holds the other ticks; null until it ends
);

create table seapost.schedule_turn (
    seed uuid not null,
    event_id uuid,  -- the tick that was claimed last
    held_until timestamptz,
    destination text collate "C" not null,
    primary key (destination, seed)
);

-- The routes that have carried ticks. Claims read this row anyway, so other destinations cost them no query.
alter table seapost.destination_setting add column tick_members int[];
