-- Purpose: in a producer's database, for a projection version that waits for revisions from `p_from` and below `p_to`:
-- the events in each range that are of no type routed to it, up to the first revision that is missing. A range whose
-- first revision is routed returns nothing. Revisions that were skipped after a restore take one row, as in
-- projection_skipped. Returns about `p_limit` rows at most (OPS-11).
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.projection_unrouted_v1(
    p_name text, p_version text, p_producers text[], p_kinds text[], p_ids text[], p_from bigint[], p_to bigint[],
    p_limit int
)
returns table (place int, revision bigint, event_type text)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_routed constant text[] := seapost.projection_needed_types(p_name, p_version);
    v_left int := p_limit;
    v_range record;
    v_is_routed boolean;
    v_types text[];
    v_steps int;
begin
    if (p_limit between 1 and 10000) is not true or cardinality(p_producers) > 10000
       or cardinality(p_producers) <> any (
           array[cardinality(p_kinds), cardinality(p_ids), cardinality(p_from), cardinality(p_to)]) then
        raise exception using errcode = 'SP013',
            message = 'p_limit must be 1 to 10000; array arguments must have the same length, at most 10000';
    end if;
    for v_range in
        select * from unnest(p_producers, p_kinds, p_ids, p_from, p_to)
            with ordinality as u (producer, kind, id, low, high, ordinal)
    loop
        place := v_range.ordinal;
        revision := v_range.low;
        v_steps := 0;
        while revision < v_range.high and v_steps < 10 * p_limit and v_left > 0 loop
            select bool_or(split_part(t.event_type, '@', 1) = any (v_routed)),
                array_remove(array_agg(distinct t.event_type),  -- another event may have taken a cancelled revision
                    case when bool_or(t.event_id is not null and t.event_type <> 'seapost.cancelled@1')
                         then 'seapost.cancelled@1' end)
            into v_is_routed, v_types
            from seapost.projection_revision_types(v_range.producer, v_range.kind, v_range.id, revision) as t;
            if v_is_routed is null then
                select s.revision, array[s.event_type] into revision, v_types
                from seapost.projection_skipped(v_range.producer, v_range.kind, v_range.id, revision) as s;
                exit when not found;
            end if;
            exit when v_is_routed and revision = v_range.low;
            if v_is_routed is not true then
                return query select place, revision, unnest(v_types);
                v_left := v_left - cardinality(v_types);
            end if;
            revision := revision + 1;
            v_steps := v_steps + 1;
        end loop;
    end loop;
end $$;
