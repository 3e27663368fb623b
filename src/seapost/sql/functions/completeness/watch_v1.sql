-- Purpose: starts maintaining checksums of a projection version's tables and grants the schema owner read access.
-- Proofs refuse existing rows, except those of completeness_seed_v1. A table with row security gets a policy
-- that shows its rows to proofs. Idempotent.
-- Locks: SHARE ROW EXCLUSIVE on each table, or ACCESS EXCLUSIVE for a policy, to the end of the transaction.
-- Errors: SP013 the version has no such table.
create or replace function seapost.completeness_watch_v1(p_name text, p_version text)
returns int
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_owner constant text := (select pg_get_userbyid(n.nspowner) from pg_namespace as n where n.nspname = 'seapost');
    v_table record;
    v_number int := 0;
begin
    for v_table in
        select t.schema_name, t.table_name from seapost.projection_tables as t
        where t.projection_name = p_name and t.projection_version = p_version
          and not exists (
              select from pg_trigger as g
              join pg_class as c on c.oid = g.tgrelid
              join pg_namespace as n on n.oid = c.relnamespace
              where n.nspname = t.schema_name and c.relname = t.table_name and g.tgname = 'seapost_watched_insert')
        order by 1, 2
    loop
        if not has_schema_privilege(v_owner, v_table.schema_name, 'usage') then
            execute format('grant usage on schema %I to %I', v_table.schema_name, v_owner);
        end if;
        execute format('grant select on %I.%I to %I', v_table.schema_name, v_table.table_name, v_owner);
        execute format(
            'create trigger seapost_watched_insert after insert on %I.%I referencing new table as new_rows '
            'for each statement execute function seapost.completeness_watched(%L, %L)',
            v_table.schema_name, v_table.table_name, p_name, p_version);
        execute format(
            'create trigger seapost_watched_update after update on %I.%I '
            'referencing old table as old_rows new table as new_rows '
            'for each statement execute function seapost.completeness_watched(%L, %L)',
            v_table.schema_name, v_table.table_name, p_name, p_version);
        execute format(
            'create trigger seapost_watched_delete after delete on %I.%I referencing old table as old_rows '
            'for each statement execute function seapost.completeness_watched(%L, %L)',
            v_table.schema_name, v_table.table_name, p_name, p_version);
        v_number := v_number + 1;
    end loop;
    for v_table in
        select c.oid::regclass as name from seapost.projection_tables as t
        join pg_namespace as n on n.nspname = t.schema_name
        join pg_class as c on c.relnamespace = n.oid and c.relname = t.table_name
        where t.projection_name = p_name and t.projection_version = p_version and c.relrowsecurity
          and not exists (select from pg_policy as p where p.polrelid = c.oid and p.polname = 'seapost_proof')
        order by t.schema_name, t.table_name
    loop
        -- In single-role mode the owner is the application's role, whose own queries must stay restricted.
        execute format('create policy seapost_proof on %s for select to %I using (%s)', v_table.name, v_owner,
            case v_owner when 'seapost_owner' then 'true'
                else 'current_setting(''seapost.proving'', true) = ''on''' end);
    end loop;
    return v_number;
end $$;
