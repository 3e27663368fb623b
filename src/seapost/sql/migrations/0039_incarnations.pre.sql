-- Purpose: lets a database tell when it was restored, and so which of its events it may have lost.

create table seapost.incarnation (  -- the time that this database has spent on one server and timeline
    first_seen_at timestamptz not null,
    last_seen_at timestamptz not null,
    identity text collate "C" primary key
);
