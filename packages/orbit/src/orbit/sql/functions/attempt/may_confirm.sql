-- Purpose: whether an attempt without a receipt may report this outcome (TSK-10): it is the task's last one, and it
--   runs or the task waits for its outcome in `needs_review`. There, one more unknown outcome would decide nothing.
-- Locks: none
-- Errors: none
create or replace function orbit.attempt_may_confirm(
    p_attempt_state text, p_is_current boolean, p_task_state text, p_outcome text, p_effect text
)
returns boolean
language sql
immutable
as $$
    select p_is_current is true and (p_attempt_state = 'RUNNING' or p_attempt_state in ('EXPIRED', 'ABANDONED')
        and p_task_state = 'needs_review' and (p_outcome = 'succeeded' or p_effect = 'none'))
$$;
