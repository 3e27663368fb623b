-- Purpose: returns the count, set digest and applied revisions of a projection version's aggregates. `places` equals
-- the checksum from completeness_source if each aggregate's events are exactly revisions 1 to its current one, less
-- those that it passed over.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_aggregates(p_name text, p_version text)
returns table (member_count bigint, set_digest text, revisions numeric, places numeric)
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select count(*),
        seapost.completeness_set_digest(count(*),
            sum(hash_record_extended(
                row (a.producer, a.aggregate_kind, a.aggregate_id, a.revision, a.last_event_id), 1)),
            sum(hash_record_extended(
                row (a.producer, a.aggregate_kind, a.aggregate_id, a.revision, a.last_event_id), 2))),
        coalesce(sum(a.revision - a.passed_count), 0),
        coalesce(sum(hash_record_extended(row (a.aggregate_kind, a.aggregate_id), 1)::numeric
            * (div(a.revision::numeric * (a.revision + 1), 2) - a.passed_sum)), 0)
    from seapost.projection_aggregate as a
    where a.projection_name = p_name and a.projection_version = p_version and a.revision > 0
$$;
