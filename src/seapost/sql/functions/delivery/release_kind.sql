-- Purpose: says why an attempt released its delivery, or returns null if it ended in another way. `untried`: a stop or
-- a full consumer kept it from starting. `skipped`: nor did it start, as an earlier event of its run did not finish.
-- `interrupted`: it may have started, but nothing failed. `failed`: something logged a failure, such as a broker.
-- Without `p_failure`, which 0.4.0 does not write, the reference decides. To let the planner inline it, the function is
-- one expression with no search_path setting.
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_release_kind(p_code text, p_ref text, p_failure text)
returns text
language sql
immutable
as $$
    select case
        when p_code is null or p_code not in ('deferred', 'worker_stopped') then null
        when p_failure = 'none' then 'untried'
        when coalesce(p_failure = 'none turn', p_ref = 'earlier_event') then 'skipped'
        when p_ref is null or coalesce(p_failure like 'none%' or p_failure = 'consumer may_have_applied',
            p_ref in ('no_results', 'not_started')) then 'interrupted'
        else 'failed' end
$$;
