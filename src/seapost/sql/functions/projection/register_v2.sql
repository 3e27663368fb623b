-- Purpose: registers a projection version with its event types and tables, or checks them against the stored ones, and
-- returns its state. The first version becomes `active`, and later ones `building`. A version registered without event
-- types and tables gets them on the first call (REF-05).
-- Locks: the advisory lock "projection register" to the end of the transaction.
-- Errors: SP013 invalid argument; SP035 registered with other events or tables, or a table is another version's.
create or replace function seapost.projection_register_v2(
    p_name text, p_version text, p_event_types text[], p_schema_versions text[], p_schemas text[], p_tables text[],
    p_receipt_key text, p_actor text
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_state text;
    v_taken seapost.projection_table;
begin
    perform seapost.audit_check_actor(p_actor);
    if p_name is null or p_name !~ '^[a-z][a-z0-9_.-]{0,99}$'
       or p_version is null or length(p_version) > 32 or p_version !~ '^[0-9]+(\.[0-9]+)*$' then
        raise exception using errcode = 'SP013',
            message = 'p_name and p_version must name a projection and its version';
    end if;
    if cardinality(p_event_types) is distinct from cardinality(p_schema_versions) or cardinality(p_event_types) > 1000
       or cardinality(p_schemas) is distinct from cardinality(p_tables) or cardinality(p_tables) > 1000 then
        raise exception using errcode = 'SP013',
            message = 'paired array arguments must have the same length, at most 1000';
    end if;
    if p_receipt_key is null
       or p_receipt_key <> split_part(p_receipt_key, '@', 1) || '@' || p_name || '@' || p_version then
        raise exception using errcode = 'SP013', message = 'p_receipt_key must be consumer@projection@version';
    end if;
    perform pg_advisory_xact_lock(hashtextextended('seapost.projection.register', 0));
    select v.state into v_state from seapost.projection_version as v
    where v.projection_name = p_name and v.projection_version = p_version;
    if found then
        perform seapost.durability_barrier();
    else
        insert into seapost.projection_version (projection_name, projection_version, state, registered_at,
            counts_receipts)
        values (p_name, p_version,
            case when exists (select from seapost.projection_version as v where v.projection_name = p_name)
                then 'building' else 'active' end,
            seapost.clock_now(), true)
        returning state into v_state;
        if v_state = 'active' then
            insert into seapost.projection_pointer (projection_name, projection_version, switched_at)
            values (p_name, p_version, seapost.clock_now());
        end if;
        perform seapost.audit_append(p_actor, 'projection.register', p_name || '@' || p_version, null);
    end if;
    update seapost.projection_version as v set receipt_key = p_receipt_key
    where v.projection_name = p_name and v.projection_version = p_version and v.receipt_key is null;
    if not exists (select from seapost.projection_support as u
                   where u.projection_name = p_name and u.projection_version = p_version)
       and not exists (select from seapost.projection_table as t
                       where t.projection_name = p_name and t.projection_version = p_version) then
        select t.* into v_taken from seapost.projection_table as t
        join unnest(p_schemas, p_tables) as u (schema_name, table_name)
          on (u.schema_name, u.table_name) = (t.schema_name, t.table_name)
        join seapost.projection_version as v
          on (v.projection_name, v.projection_version) = (t.projection_name, t.projection_version)
        where t.projection_name = p_name and v.state <> 'retired' limit 1;
        if found then
            raise exception using errcode = 'SP035', message = 'each version of a projection needs tables of its own',
                detail = format('%s.%s belongs to %s version %s', v_taken.schema_name, v_taken.table_name, p_name,
                    v_taken.projection_version);
        end if;
        insert into seapost.projection_support (projection_name, projection_version, event_type, schema_version)
        select p_name, p_version, u.event_type, u.schema_version
        from unnest(p_event_types, p_schema_versions) as u (event_type, schema_version);
        insert into seapost.projection_table (projection_name, projection_version, schema_name, table_name)
        select p_name, p_version, u.schema_name, u.table_name
        from unnest(p_schemas, p_tables) as u (schema_name, table_name);
    elsif exists (
        (select u.event_type collate "C", u.schema_version collate "C"
         from unnest(p_event_types, p_schema_versions) as u (event_type, schema_version)
         except select s.event_type, s.schema_version from seapost.projection_support as s
         where s.projection_name = p_name and s.projection_version = p_version)
        union all
        (select s.event_type, s.schema_version from seapost.projection_support as s
         where s.projection_name = p_name and s.projection_version = p_version
         except select u.event_type collate "C", u.schema_version collate "C"
         from unnest(p_event_types, p_schema_versions) as u (event_type, schema_version)))
       or (select coalesce(array_agg(u.schema_name || '.' || u.table_name
               order by u.schema_name || '.' || u.table_name), '{}')
           from unnest(p_schemas, p_tables) as u (schema_name, table_name))
          is distinct from
          (select coalesce(array_agg(t.schema_name || '.' || t.table_name
               order by t.schema_name || '.' || t.table_name), '{}')
           from seapost.projection_table as t
           where t.projection_name = p_name and t.projection_version = p_version) then
        raise exception using errcode = 'SP035',
            message = 'the projection version is registered with different events or tables',
            detail = format('%s version %s; register the changed projection as a new version', p_name, p_version);
    end if;
    update seapost.projection_version as v set declared_digest = seapost.completeness_declared(p_name, p_version)
    where v.projection_name = p_name and v.projection_version = p_version and v.declared_digest is null;
    return v_state;
end $$;
