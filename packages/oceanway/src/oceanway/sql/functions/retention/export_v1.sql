-- Purpose: returns the rows that `retention_purge_v1` would delete, as sorted JSON Lines; null if there are none.
-- Locks: none.
-- Errors: none.
create or replace function THIS_SCHEMA.retention_export_v1(p_keys text[])
returns bytea
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set timezone = 'UTC'
set bytea_output = 'hex'
as $$
declare
    v_table record;
    v_rows jsonb[];
    v_lines text[] := '{}';
begin
    for v_table in select * from THIS_SCHEMA.retention_rows(p_keys) as r where r.row_ids <> '{}' loop
        execute format('select array_agg(to_jsonb(t)) from THIS_SCHEMA.%I as t where t.ctid = any ($1)', v_table.name)
            into v_rows using v_table.row_ids;
        v_lines := v_lines || THIS_SCHEMA.retention_lines(v_table.name, v_rows);
    end loop;
    return convert_to(nullif(array_to_string(v_lines, ''), ''), 'UTF8');
end $$;
