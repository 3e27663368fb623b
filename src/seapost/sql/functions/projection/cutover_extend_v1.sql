-- Purpose: adds to the cutover snapshot the events that its unapplied ones may wait for: lower revisions of their
-- aggregates, and events with lower IDs. Another database's events can arrive in any order, so the freeze may have seen
-- only the later one. Returns the number of added events (ORD-16).
-- Locks: the cutover row.
-- Errors: SP032 wrong phase.
create or replace function seapost.projection_cutover_extend_v1(p_name text, p_token uuid)
returns bigint
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_cutover constant seapost.projection_cutover := seapost.projection_cutover_hold(
        p_name, p_token, array['catching_up']);
    v_version seapost.projection_version;
    v_found record;
begin
    select v.* into v_version from seapost.projection_version as v
    where v.projection_name = p_name and v.projection_version = v_cutover.to_version;
    with source as materialized (  -- one statement, one snapshot
        select s.event_id, s.digest, i.event_id is not null as is_applied, r.event_id is not null as is_rest
        from seapost.projection_source(p_name, v_cutover.to_version) as s
        left join seapost.inbox_receipt as i on i.consumer = v_version.receipt_key and i.event_id = s.event_id
        left join seapost.projection_candidate_rest as r on r.projection_name = p_name and r.event_id = s.event_id
    ), unapplied as materialized (
        select s.*, e.aggregate_kind, e.aggregate_id, e.aggregate_revision
        from source as s join seapost.source_events as e on e.event_id = s.event_id where not s.is_applied
    ), added as (
        insert into seapost.projection_candidate_rest (projection_name, event_id, event_digest)
        select p_name, n.event_id, n.digest from unapplied as n
        where not n.is_rest and (
            n.event_id < (select w.event_id from unapplied as w where w.is_rest order by 1 desc limit 1)
            or exists (select from unapplied as w
                       where w.is_rest and (w.aggregate_kind, w.aggregate_id) = (n.aggregate_kind, n.aggregate_id)
                         and w.aggregate_revision > n.aggregate_revision))
        returning event_id
    )
    select count(*) as n, sum(hash_record_extended(row (s.event_id, s.digest), 1)::numeric) as a,
           sum(hash_record_extended(row (s.event_id, s.digest), 2)::numeric) as b,
           count(*) filter (where not s.is_applied) as rest_count, (select count(*) from added) as added_count
    into v_found from source as s where s.is_applied or s.is_rest or s.event_id in (select a.event_id from added as a);
    update seapost.projection_cutover as c
    set candidate = seapost.projection_cutover_candidate(v_cutover, v_version.claim_token, v_found.n,
        seapost.completeness_set_digest(v_found.n, v_found.a, v_found.b), v_found.rest_count)
    where c.projection_name = p_name and v_found.added_count > 0;
    return v_found.added_count;
end $$;
