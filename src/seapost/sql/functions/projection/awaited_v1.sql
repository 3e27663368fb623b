-- Purpose: for each range of an aggregate's revisions, from `p_from` and below `p_to`, the first one that a projection
-- version must wait for, or `p_to`. It passes over a revision only if an event with it is known and none is of a type
-- that the version needs, if the version waives that event or the revision, if it was cancelled, or if a restored
-- producer skipped it. `is_delayed`: the awaited event is not due yet. `place` is the 1-based index into the arguments
-- (OPS-11). A waiver of deleted history also covers the revisions that the horizon has made unknown.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.projection_awaited_v1(
    p_name text, p_version text, p_producers text[], p_kinds text[], p_ids text[], p_from bigint[], p_to bigint[]
)
returns table (place int, revision bigint, is_delayed boolean)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_needed constant text[] := seapost.projection_needed_types(p_name, p_version);
    v_now constant timestamptz := seapost.clock_now();
    v_waived constant uuid[] := array(select w.event_id from seapost.projection_waived as w
                                      where w.projection_name = p_name and w.projection_version = p_version);
    v_range record;
    v_is_needed boolean;
    v_is_held boolean;
    v_event_ids uuid[];
    v_skipped bigint;
begin
    if cardinality(p_producers) > 20000 or cardinality(p_producers) <> any (
        array[cardinality(p_kinds), cardinality(p_ids), cardinality(p_from), cardinality(p_to)]) then
        raise exception using errcode = 'SP013', message = 'array arguments must have the same length, at most 20000';
    end if;
    for v_range in
        select * from unnest(p_producers, p_kinds, p_ids, p_from, p_to)
            with ordinality as u (producer, kind, id, low, high, ordinal)
    loop
        place := v_range.ordinal;
        revision := v_range.low;
        v_event_ids := null;
        while revision < v_range.high and cardinality(v_needed) > 0 loop
            select bool_or(split_part(t.event_type, '@', 1) = any (v_needed))
                    and bool_and(t.event_type <> 'seapost.cancelled@1'),  -- its type may have been reported before
                array_agg(t.event_id),
                bool_or(split_part(t.event_type, '@', 1) = any (v_needed)
                    and t.event_id is not null and t.event_id <> all (v_waived))
            into v_is_needed, v_event_ids, v_is_held
            from seapost.projection_revision_types(v_range.producer, v_range.kind, v_range.id, revision) as t;
            exit when v_is_held;  -- no waiver passes over an event that the version can still apply
            if v_is_needed is not false and (v_event_ids && v_waived) is not true then
                select s.revision into v_skipped
                from seapost.projection_skipped(v_range.producer, v_range.kind, v_range.id, revision) as s;
                if found then  -- but this database may hold lost events in that range
                    revision := least(v_skipped + 1, v_range.high, (
                        select min(e.aggregate_revision) from seapost.source_events as e
                        where e.aggregate_id = v_range.id and e.aggregate_kind = v_range.kind
                          and e.aggregate_revision between revision + 1 and v_skipped));
                    continue;
                end if;
                exit when not exists (
                    select from seapost.projection_waiver as w
                    where (w.projection_name, w.projection_version, w.kind) = (p_name, p_version, 'revision')
                      and w.subject = concat_ws('/', v_range.producer, v_range.kind, v_range.id, revision))
                    and not (v_is_needed is null and seapost.completeness_is_waived_history(
                        p_name, p_version, v_range.producer, v_range.kind, v_range.id, revision));
            end if;
            revision := revision + 1;
        end loop;
        is_delayed := false;
        if revision < v_range.high then
            is_delayed := exists (select from unnest(v_event_ids) as u (event_id)
                                  where seapost.projection_is_delayed(u.event_id, v_now));
        end if;
        return next;
    end loop;
end $$;
