-- Purpose: returns the next events of a projection version's types that came from other databases, purged or not, in ID
-- order. `is_waived`: the version goes without the event, or keeps it although its producer has lost it.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.completeness_accepted_v2(p_name text, p_version text, p_after uuid, p_limit int)
returns table (event_id uuid, event_type text, producer text, kind text, id text, revision bigint, is_waived boolean)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
#variable_conflict use_column
declare
    v_kinds constant text[] := array(select u.event_type || ' ' || u.schema_version from seapost.projection_support as u
                                     where u.projection_name = p_name and u.projection_version = p_version);
    v_floor constant uuid := (select f.floor from seapost.source_floor as f where f.source_kind = 'accepted_event');
begin
    if (p_limit between 1 and 10000) is not true or p_after is null then
        raise exception using errcode = 'SP013', message = 'p_limit must be 1 to 10000, and p_after not null';
    end if;
    return query
    select s.*, s.event_id in (
        select w.event_id from seapost.projection_waived as w
        where w.projection_name = p_name and w.projection_version = p_version
        union all
        select case w.kind when 'lost_event' then w.subject end::uuid from seapost.projection_waiver as w
        where w.projection_name = p_name and w.projection_version = p_version and w.kind = 'lost_event')
    from (
        (select a.event_id, a.event_type, a.producer, a.aggregate_kind, a.aggregate_id, a.aggregate_revision
         from seapost.accepted_event as a
         where a.event_id > p_after and a.event_type || ' ' || a.schema_version = any (v_kinds)
         order by a.event_id limit p_limit)
        union
        (select t.event_id, k.event_type, k.producer, k.aggregate_kind, t.aggregate_id, t.aggregate_revision
         from seapost.archived_event as t
         join seapost.archived_kind as k on k.kind_id = t.kind_id
         join seapost.archive as r on r.archive_id = t.archive_id and r.source_kind = 'accepted_event'
         where t.event_id > p_after and t.event_id < v_floor and k.event_type || ' ' || k.schema_version = any (v_kinds)
         order by t.event_id limit p_limit)
        order by 1 limit p_limit) as s
    order by 1;
end $$;
