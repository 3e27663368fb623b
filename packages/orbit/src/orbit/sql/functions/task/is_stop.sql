-- Purpose: whether a failure's result is the one with which a worker reports its graceful stop (TSK-21, TSK-24).
-- Locks: none
-- Errors: none
create or replace function orbit.task_is_stop(p_result_json text)
returns boolean
language sql
immutable
as $$
    select p_result_json ~ '^\s*\{\s*"error"\s*:\s*"WorkerStopped"\s*\}\s*$'
$$;
