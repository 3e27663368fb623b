-- Purpose: records why the run that is due could not be appended, for status. The run stays due.
-- Locks: the schedule row.
-- Errors: none.
create or replace function seapost.schedule_fail_v1(p_application text, p_name text, p_due_at timestamptz, p_why text)
returns void
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    update seapost.schedule as s set failure = left(p_why, 400)
    where s.application = p_application and s.name = p_name and s.next_at = p_due_at
$$;
