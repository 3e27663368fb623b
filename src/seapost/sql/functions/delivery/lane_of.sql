-- Purpose: the value of the column `lane` for a task's priority, from 100 to -100. These values follow the 256 tenant
-- shards, highest priority first. That of priority 0 stays empty, and marks where the shards are served (CLM-01). The
-- planner folds a call with a constant.
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_lane_of(p_priority int)
returns int
language sql
immutable
parallel safe
as $$
    select 356 operator(pg_catalog.-) p_priority
$$;
