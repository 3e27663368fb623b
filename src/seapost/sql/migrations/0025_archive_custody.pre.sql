-- Purpose: archives get a name of their own and can be written off (RET-05), and horizons follow delivery (RET-10).

alter table seapost.archive
    add column is_named boolean not null default false,  -- false: a copy of the database may have the same name in use
    add column written_off_at timestamptz,
    add column lost_count bigint,  -- its events that had been purged when it was written off
    add check ((written_off_at is null) = (lost_count is null));

create table seapost.consumer_horizon (  -- the outbox's record of a consumer's inbox_horizon, written before that moves
    consumer text collate "C" primary key,
    event_id uuid not null
);

-- Acknowledgements more than a day after the time in the event ID. They are kept after the purge.
create table seapost.late_delivery (
    event_id uuid not null,
    delivered_at timestamptz not null,
    member_id int not null,
    primary key (event_id, member_id)
);

create trigger keep before delete or truncate on seapost.consumer_horizon
    for each statement execute function seapost.refuse_change();
create trigger keep before truncate on seapost.late_delivery
    for each statement execute function seapost.refuse_change();
