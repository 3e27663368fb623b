-- Purpose: keeps the not-before time of an event that no queued delivery holds: it had no route, or was retired early.

create table seapost.kept_delay (
    event_id uuid primary key,
    not_before timestamptz not null,
    is_retired boolean not null  -- a replay then delivers it at once
);
create index kept_delay_time on seapost.kept_delay (not_before);
