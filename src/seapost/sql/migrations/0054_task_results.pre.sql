-- Purpose: what a task of Django has returned, unless that is None. It is deleted with its event, and not archived.

create table seapost.task_result (
    event_id uuid primary key,
    value text check (octet_length(value) <= 1048576),  -- as Python wrote it: jsonb would reorder keys, and refuse NaN
    problem text check (length(problem) <= 500),  -- why the value is missing
    check (num_nonnulls(value, problem) = 1)
);
