-- Purpose: the next tick of each periodic event.

create table seapost.schedule (
    next_at timestamptz not null,  -- the first tick that has not been appended
    last_at timestamptz,
    seen_at timestamptz,  -- when a process with this schedule last looked
    held_until timestamptz,  -- how long this expression and time zone are kept against older code
    removed_at timestamptz,  -- when code without this schedule was applied; older processes may still run it
    ticks bigint not null default 0,  -- how many have been appended
    ahead interval not null default '0',  -- how far seapost.testing has advanced it
    seed uuid not null default gen_random_uuid(),  -- for event IDs, so that a restore repeats them
    application text collate "C" not null check (application ~ '^[a-z][a-z0-9_.-]{0,99}$'),
    name text collate "C" not null check (name ~ '^[a-z][a-z0-9_.-]{0,99}$'),
    cron text not null check (length(cron) <= 400),
    timezone text not null check (length(timezone) <= 100),
    former text,  -- the expression and time zone before these
    failure text check (length(failure) <= 400),  -- why the tick at next_at could not be appended
    primary key (application, name)
);
