-- Purpose: when a projection last waived the legacy rows that had been set aside; null if it never did.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_legacy_waived_v1(p_name text)
returns timestamptz
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select max(w.waived_at) from seapost.projection_waiver as w
    where w.projection_name = p_name and w.kind = 'legacy_rows'
$$;
