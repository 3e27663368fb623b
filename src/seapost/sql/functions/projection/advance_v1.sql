-- Purpose: like projection_advance_v2, for aggregates whose every revision in the range was applied.
-- Locks: those of projection_advance_v2.
-- Errors: those of projection_advance_v2.
create or replace function seapost.projection_advance_v1(
    p_name text, p_version text, p_producers text[], p_kinds text[], p_ids text[],
    p_from bigint[], p_to bigint[], p_last_event_ids uuid[]
)
returns bigint
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_none constant bigint[] := array_fill(0::bigint, array[coalesce(cardinality(p_last_event_ids), 0)]);
begin
    return seapost.projection_advance_v2(
        p_name, p_version, p_producers, p_kinds, p_ids, p_from, p_to, p_last_event_ids, v_none, v_none);
end $$;
