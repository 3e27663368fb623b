-- Purpose: the events that a projection version must not apply yet: those of its types whose not-before time has not
-- come, and the later revisions of their aggregates (DLY-01).
-- Locks: none.
-- Errors: none.
create or replace function seapost.projection_not_due(p_name text, p_version text)
returns table (event_id uuid)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_now constant timestamptz := seapost.clock_now();
begin
    return query
    select distinct l.event_id
    from (select distinct r.event_id from seapost.delayed_events as r where r.not_before > v_now) as d
    cross join lateral (
        select e.event_id, e.aggregate_kind, e.aggregate_id, e.aggregate_revision,
            convert_from(e.envelope, 'UTF8')::jsonb ->> 'producer' as producer
        from seapost.event as e
        where e.event_id = d.event_id and exists (select from seapost.projection_support as u
            where u.projection_name = p_name and u.projection_version = p_version
              and u.event_type = e.event_type and u.schema_version = e.schema_version)
        limit 1) as f
    cross join lateral (
        select f.event_id
        union all
        select e.event_id from seapost.event as e
        where e.aggregate_id = f.aggregate_id and e.aggregate_revision > f.aggregate_revision
          and e.aggregate_kind = f.aggregate_kind
          and convert_from(e.envelope, 'UTF8')::jsonb ->> 'producer' = f.producer
        offset 0) as l;
end $$;
