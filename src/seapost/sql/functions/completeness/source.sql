-- Purpose: summarizes the events that a projection version should have applied, so that a completeness proof can
-- compare them with what it did apply. These are the stored events whose type and schema version it supports, except
-- those that are waived or not due yet. `member_count` is their number, and `set_digest` an order-independent digest of
-- their IDs and contents. `places` is a checksum to compare with completeness_aggregates: the sum, over the events, of
-- the aggregate's hash times the revision. During a cutover to the version, the count and digest come from the cutover
-- snapshot instead, and `places` is null (ORD-16).
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_source(p_name text, p_version text)
returns table (member_count bigint, set_digest text, places numeric)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_candidate constant jsonb := convert_from(seapost.completeness_candidate(p_name, p_version), 'UTF8')::jsonb;
    v_waived constant uuid[] := array(select w.event_id from seapost.projection_waived as w
                                      where w.projection_name = p_name and w.projection_version = p_version);
    v_not_due uuid[];
begin
    if v_candidate is not null then
        return query
        select (v_candidate #>> '{members,count}')::bigint, v_candidate #>> '{members,setDigest}', null::numeric;
        return;
    end if;
    v_not_due := array(select n.event_id from seapost.projection_not_due(p_name, p_version) as n);
    return query  -- RETURN QUERY allows a parallel plan
    select count(*), seapost.completeness_set_digest(count(*), sum(hash_record_extended(row (s.event_id, s.digest), 1)),
            sum(hash_record_extended(row (s.event_id, s.digest), 2))),
        coalesce(sum(hash_record_extended(row (s.aggregate_kind, s.aggregate_id), 1)::numeric
            * s.aggregate_revision), 0)
    from seapost.source_events as s
    join seapost.projection_support as u on u.projection_name = p_name and u.projection_version = p_version
     and u.event_type = s.event_type and u.schema_version = s.schema_version
    where s.event_id <> all (v_waived)
      and not exists (select from unnest(v_not_due) as n (event_id) where n.event_id = s.event_id);
end $$;
