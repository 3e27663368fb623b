-- Purpose: in a producer's database, counts the legacy rows of these types, or of an unknown one, that imports have set
-- aside after `p_after`; null means ever. `p_kinds` is as for completeness_produced_v1.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_set_aside_v1(p_kinds text[], p_after timestamptz)
returns bigint
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select count(*) from seapost.bootstrap_quarantine as q
    where (q.event_type is null or q.event_type || ' ' || q.schema_version = any (p_kinds))
      and (p_after is null or q.quarantined_at > p_after)
$$;
