-- Purpose: in a producer's database, for events that it does not have and a projection has accepted: returns those that
-- it is known to have lost. Either it has given the event's revision to another event, or the type is one that it
-- appends and: a reconciliation of the projection's destination has found lost events up to this one, or the event
-- is from a time that a restore has skipped.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.completeness_lost_v1(
    p_name text, p_event_ids uuid[], p_event_types text[], p_producers text[], p_kinds text[], p_ids text[],
    p_revisions bigint[]
)
returns setof uuid
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
declare
    v_reconciled constant uuid := (
        select s.last_unknown_event_id from seapost.destination_setting as s
        where s.destination in (
            select m.destination from seapost.delivery_set_member as m where m.projection_name = p_name)
        order by 1 desc nulls last limit 1);
    v_appended constant text[] := array(
        select distinct e.event_type from seapost.delivery_set_event as e
        join seapost.delivery_set_version as v on v.definition_id = e.definition_id where v.status <> 'registered');
    v_taken constant text[] := array(
        select r.subject from seapost.completeness_revisions_v1(p_producers, p_kinds, p_ids, p_revisions,
            array(select u.revision + 1 from unnest(p_revisions) as u (revision)), null) as r);
begin
    if cardinality(p_revisions) <> any (array[cardinality(p_event_ids), cardinality(p_event_types)]) then
        raise exception using errcode = 'SP013', message = 'array arguments must have the same length, at most 10000';
    end if;
    return query
    with gap as materialized (select * from seapost.incarnation_gaps())
    select u.event_id from unnest(p_event_ids, p_event_types, p_producers, p_kinds, p_ids, p_revisions)
        as u (event_id, event_type, producer, kind, id, revision)
    where u.event_type = any (v_appended) and (u.event_id <= v_reconciled
            or exists (select from gap as g where u.event_id between g.low and g.high))
       or concat_ws('/', u.producer, u.kind, u.id, u.revision) in (select unnest(v_taken));
end $$;
