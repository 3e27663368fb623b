-- Purpose: whether a stop of its worker or consumer ended an attempt that may have started (DLV-23). To let the planner
-- inline it, the function is one expression with no search_path setting.
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_is_cut_off(p_code text, p_failure text)
returns boolean
language sql
immutable
as $$
    select (p_code = 'worker_stopped' and p_failure in ('none may_have_applied', 'consumer may_have_applied')) is true
$$;
