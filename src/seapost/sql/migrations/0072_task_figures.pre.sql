-- Purpose: how many jobs of each task have succeeded in the last day, and how long they ran (TSK-39). Delivery depends
-- on neither table.

-- The jobs of one acknowledgement, until a heartbeat has counted them. If acknowledgements updated a counter instead,
-- they would wait for each other's commits, and slow down beside an old snapshot.
create table seapost.task_success (
    acknowledged_at timestamptz not null,
    attempt_id bigint not null,  -- of one of them
    destination text collate "C" not null,
    event_ids uuid[] not null,
    primary key (destination, acknowledged_at, attempt_id)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000);
alter table seapost.task_success alter column event_ids set storage external;  -- IDs hardly compress

create table seapost.task_hour (  -- kept for 25 hours after its start
    hour_at timestamptz not null,
    succeeded bigint not null default 0,
    enqueued_from timestamptz,  -- the earliest time in the IDs of those jobs, where a search for them can stop
    destination text collate "C" not null,
    aggregate_kind text collate "C" not null,
    durations jsonb not null default '{}',  -- histogram: the key k counts the runs that took about 2^(k/4) ms
    primary key (hour_at, destination, aggregate_kind)
) with (fillfactor = 70);
