-- Purpose: in a producer's database, returns the next due events of these types, purged or not, in ID order. `p_kinds`
-- are event types, each followed by a space and its schema version. A purged event has its archive's coordinates. A
-- delayed event also keeps back the later revisions of its aggregate.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.completeness_produced_v1(p_kinds text[], p_after uuid, p_limit int)
returns table (event_id uuid, digest bytea, archive_name text, archive_location text, archive_digest bytea)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
#variable_conflict use_column
declare
    v_now constant timestamptz := seapost.clock_now();
    v_floor constant uuid := (select f.floor from seapost.source_floor as f where f.source_kind = 'event');
    v_kinds constant int[] := array(
        select k.kind_id from seapost.archived_kind as k where k.event_type || ' ' || k.schema_version = any (p_kinds));
begin
    if (p_limit between 1 and 10000) is not true or p_after is null or p_kinds is null then
        raise exception using errcode = 'SP013', message = 'p_limit must be 1 to 10000, and no argument null';
    end if;
    return query
    with delayed as materialized (
        select d.aggregate_kind, d.aggregate_id, min(d.aggregate_revision) as revision
        from seapost.delayed_events as r join seapost.event as d on d.event_id = r.event_id
        where r.not_before > v_now and d.event_type || ' ' || d.schema_version = any (p_kinds)
        group by 1, 2)
    (select e.event_id, e.digest, null::text, null::text, null::bytea from seapost.event as e
     where e.event_id > p_after and e.event_type || ' ' || e.schema_version = any (p_kinds)
       and not exists (select from seapost.cancelled_events as c where c.event_id = e.event_id offset 0)
       and ((e.aggregate_kind, e.aggregate_id) not in (select d.aggregate_kind, d.aggregate_id from delayed as d)
            or e.aggregate_revision < (select d.revision from delayed as d
                                       where (d.aggregate_kind, d.aggregate_id) = (e.aggregate_kind, e.aggregate_id)))
     order by e.event_id limit p_limit)
    union all
    (select t.event_id, t.digest, r.source_id::text, r.location::text, r.manifest_digest
     from seapost.archived_event as t
     join seapost.archive as r on r.archive_id = t.archive_id and r.source_kind = 'event'
     where t.event_id > p_after and t.event_id < v_floor and t.kind_id = any (v_kinds)
       and not exists (select from seapost.cancelled_events as c where c.event_id = t.event_id offset 0)
       and not exists (select from seapost.kept_delay as y where y.event_id = t.event_id and y.not_before > v_now)
       and not exists (select from seapost.event as e where e.event_id = t.event_id offset 0)
     order by t.event_id limit p_limit)
    order by 1 limit p_limit;
end $$;
