-- Purpose: the rows of retention_overdue_v1, and one with the reason `refused` while a worker's policy is refused.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_overdue_v2()
returns table (reason text, event_count bigint, event_id uuid, is_capped boolean, refusal text)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select o.*, null from seapost.retention_overdue_v1() as o
    union all
    select 'refused', 0, null, false, s.refusal from seapost.retention_setting as s
    where s.refusal is not null and s.refused_until > seapost.clock_now()
$$;
