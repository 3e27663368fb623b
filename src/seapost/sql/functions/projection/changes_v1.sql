-- Purpose: compares a registered projection version with the given event types and with its tables (REF-05). `gained`:
-- it is not registered with this type. `passed`: nor can it be, because it has passed over such an event. `lost`: it is
-- registered with a type that was not given. `unbuilt`: no rebuild has finished since it gained a type. `dropped` and
-- `replaced`: a table is missing, or lacks its triggers. With `p_reads_rows` it reads the tables instead, and reports
-- those whose checksums differ as `shrunk` or `altered`.
-- Locks: none.
-- Errors: none.
create or replace function seapost.projection_changes_v1(
    p_name text, p_version text, p_event_types text[], p_schema_versions text[], p_reads_rows boolean
)
returns table (change text, subject text)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
declare
    v_key constant text := (select v.receipt_key from seapost.projection_version as v
                            where (v.projection_name, v.projection_version) = (p_name, p_version));
    v_is_gained boolean;
begin
    if v_key is null or not exists (
        select from seapost.projection_support where (projection_name, projection_version) = (p_name, p_version)
        union all
        select from seapost.projection_table where (projection_name, projection_version) = (p_name, p_version))
    then
        return;
    elsif p_reads_rows then
        return query
        select case when (t.one ->> 'count')::bigint < (
                select sum(s.row_count) from seapost.projection_table_sum as s
                where (s.projection_name, s.projection_version, s.schema_name || '.' || s.table_name)
                    = (p_name, p_version, t.one ->> 'table')) then 'shrunk' else 'altered' end, t.one ->> 'table'
        from jsonb_array_elements(seapost.completeness_tables(p_name, p_version)) as t (one)
        where t.one ->> 'state' = 'altered' and not t.one ? 'rowSecurity';
        return;
    end if;
    for subject, v_is_gained in
        select event_type, u.projection_name is null
        from unnest(p_event_types, p_schema_versions) as g (event_type, schema_version)
        full join (select s.* from seapost.projection_support as s
                   where (s.projection_name, s.projection_version) = (p_name, p_version)) as u
            using (event_type, schema_version)
        where u.projection_name is null or g.event_type is null order by 1
    loop
        change := case when not v_is_gained then 'lost' when exists (
            select from seapost.projection_aggregate as a
            join (select s.aggregate_kind, s.aggregate_id, s.aggregate_revision, s.event_type
                  from seapost.source_events as s
                  union all
                  select r.aggregate_kind, r.aggregate_id, r.revision, r.event_type
                  from seapost.remote_revision as r) as e using (aggregate_kind, aggregate_id)
            where (a.projection_name, a.projection_version) = (p_name, p_version) and a.passed_count > 0
              and e.event_type = subject and e.aggregate_revision < a.revision
              and (select bool_or(t.event_type = subject) and not bool_or(t.event_type = 'seapost.cancelled@1'
                       or exists (select from seapost.inbox_receipt as i
                                  where i.consumer = v_key and i.event_id = t.event_id)
                       or exists (select from seapost.projection_waiver as w where w.event_id = t.event_id
                                  and (w.projection_name, w.projection_version) = (p_name, p_version)))
                   from seapost.projection_revision_types(
                       a.producer, a.aggregate_kind, a.aggregate_id, e.aggregate_revision) as t))
            then 'passed' else 'gained' end;
        return next;
    end loop;
    return query
    select 'unbuilt', '' from seapost.projection_rebuild as r
    where (r.projection_name, r.projection_version) = (p_name, p_version)
      and r.has_gained_types and r.finished_at is null
    union all
    select case when c.oid is null then 'dropped' else 'replaced' end, t.schema_name || '.' || t.table_name
    from seapost.projection_table as t
    left join pg_namespace as n on n.nspname = t.schema_name
    left join pg_class as c on c.relnamespace = n.oid and c.relname = t.table_name
    where (t.projection_name, t.projection_version) = (p_name, p_version)
      and not exists (select from pg_trigger as g where g.tgrelid = c.oid and g.tgname = 'seapost_watched_insert');
end $$;
