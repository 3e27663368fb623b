-- Purpose: advances each aggregate to its last applied revision after a batch, closes filled gaps and updates the
-- version's summary. The summary is sharded by session to avoid lock waits. Returns the number of open gaps, or null if
-- none was closed. `p_passed_counts` and `p_passed_sums` are the number and the sum of the revisions in each range that
-- projection_awaited_v1 passed over (OPS-11, OPS-07).
-- Locks: the projection_aggregate rows, which projection_meet_v3 holds already; their projection_gap rows; one
-- projection_summary row.
-- Errors: SP013 invalid argument; SP011 an aggregate is not at the expected revision.
create or replace function seapost.projection_advance_v2(
    p_name text, p_version text, p_producers text[], p_kinds text[], p_ids text[],
    p_from bigint[], p_to bigint[], p_last_event_ids uuid[], p_passed_counts bigint[], p_passed_sums bigint[]
)
returns bigint
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_has_gaps boolean := seapost.projection_open_gaps(p_name, p_version) > 0;
    v_applied bigint;
    v_rows bigint;
    v_resolved bigint := 0;
begin
    p_last_event_ids := seapost.delivery_checked_ids(p_name, p_last_event_ids, cardinality(p_producers),
        cardinality(p_kinds), cardinality(p_ids), cardinality(p_from), cardinality(p_to), cardinality(p_passed_counts),
        cardinality(p_passed_sums));
    for v_at in 1 .. cardinality(p_producers) loop  -- row by row, so that every plan uses the primary key
        update seapost.projection_aggregate as a
        set revision = p_to[v_at], last_event_id = p_last_event_ids[v_at],
            passed_count = a.passed_count + p_passed_counts[v_at], passed_sum = a.passed_sum + p_passed_sums[v_at]
        where a.projection_name = p_name and a.projection_version = p_version and a.producer = p_producers[v_at]
          and a.aggregate_kind = p_kinds[v_at] and a.aggregate_id = p_ids[v_at] and a.revision = p_from[v_at]
          and p_to[v_at] > p_from[v_at] + p_passed_counts[v_at];
        if not found then
            raise exception using errcode = 'SP011', message = 'an aggregate is not at the expected revision';
        end if;
        if v_has_gaps then
            update seapost.projection_gap as g
            set resolved_at = now()
            where g.projection_name = p_name and g.projection_version = p_version and g.producer = p_producers[v_at]
              and g.aggregate_kind = p_kinds[v_at] and g.aggregate_id = p_ids[v_at]
              and g.expected_revision between p_from[v_at] + 1 and p_to[v_at];  -- earlier ones are closed
            get diagnostics v_rows = row_count;
            v_resolved := v_resolved + v_rows;
        end if;
    end loop;
    v_applied := (
        select sum(u.to_revision - u.from_revision - u.passed_count)
        from unnest(p_from, p_to, p_passed_counts) as u (from_revision, to_revision, passed_count));
    insert into seapost.projection_summary as s (projection_name, projection_version, slot,
        applied_count, last_applied_at)
    values (p_name, p_version, pg_backend_pid() % 64, v_applied, now())
    on conflict (projection_name, projection_version, slot) do update
    set applied_count = s.applied_count + excluded.applied_count,
        last_applied_at = greatest(s.last_applied_at, excluded.last_applied_at);
    return case when v_resolved > 0 then seapost.projection_open_gaps(p_name, p_version) end;
end $$;
