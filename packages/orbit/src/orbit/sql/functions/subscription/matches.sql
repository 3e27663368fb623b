-- Purpose: whether a subscription with these filters receives a result of its queue (MAT-02, AUT-15). The planner
--   inlines it.
-- Locks: none
-- Errors: none
create or replace function orbit.subscription_matches(
    p_types text[], p_only_application_id text, p_result orbit.result_events
)
returns boolean
language sql
stable
as $$
    select (p_only_application_id is null or p_only_application_id
            = coalesce(p_result.application_id, orbit.journal_application(null, p_result.task_id))) is true
        and p_result.type = any (p_types)
$$;
