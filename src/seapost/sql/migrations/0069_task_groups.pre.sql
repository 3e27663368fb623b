-- Purpose: groups of jobs. A group stores no state and no counter: both are read from its members' deliveries. The rows
-- are not archived (TSK-34).

create table seapost.task_group (
    group_id uuid primary key,  -- also the event ID of its follow-up
    low_id uuid not null,  -- the least and the greatest member, which bound the scans; `group_id` if there is none
    high_id uuid not null,
    member_ids uuid[] not null
);
create index task_group_low on seapost.task_group (low_id);
create index task_group_member on seapost.task_group using gin (member_ids) with (fastupdate = off);

-- For each postponed follow-up, one member that had not ended. The row only ends the delay early (TSK-35).
create table seapost.task_group_wait (
    group_id uuid not null,
    member_id uuid not null,
    destination text collate "C" not null,  -- of the follow-up
    primary key (destination, group_id)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000,
    autovacuum_analyze_threshold = 2147483647);
