-- Purpose: a subscriber notices its own restore, and remembers which events their producer has cancelled.

lock table seapost.stream_subscription;  -- intake takes it first

create table seapost.stream_position (  -- how far this database has read the broker; it outlives `dismiss stopped`
    restored_at timestamptz,  -- null again when every producer has been heard, and nothing of that time is awaited
    heard_at timestamptz,  -- when the last of them was
    is_rereading boolean not null default false,
    is_incomplete boolean not null default false,  -- the broker lacked part of what followed the last restore's backup
    stream text collate "C" primary key,
    identity text collate "C",  -- null: not known yet
    server_started_at timestamptz,
    offsets jsonb not null default '{}',  -- the last one taken, by partition
    anchor jsonb  -- the ID, partition and offset of the last manifest or heartbeat taken
) with (fillfactor = 10);
insert into seapost.stream_position (stream)
select s.stream from seapost.stream_subscription as s union select b.stream from seapost.stream_start as b;

alter table seapost.stream_source
    add column is_stale boolean not null default false,  -- no recent heartbeat since this database was restored
    add column unconfirmed_at timestamptz;  -- a branch that may have gone on after the backup, and was not heard since

alter table seapost.stream_fork add column lost_after timestamptz;  -- the last manifest that both branches have
alter table seapost.stream_key add column newest_id uuid;  -- the highest event ID released; null if unknown

create table seapost.stream_withdrawn (  -- a copy or a backup of their producer may still publish these events
    event_id uuid primary key
);
alter table seapost.stream_rejection drop constraint stream_rejection_reason_check,
    add constraint stream_rejection_reason_check
        check (reason in ('signature', 'unreadable', 'conflict', 'expired', 'refused', 'cancelled'));
