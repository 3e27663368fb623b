-- Purpose: deletes the facts of runs or attempts and records their keys. `p_digest` is the SHA-256 of the archive file
--   as read back; the transaction fails unless it holds exactly the deleted rows.
-- Locks: the deleted rows.
-- Errors: OW002 a run is in use, or its rows differ from the archive.
create or replace function THIS_SCHEMA.retention_purge_v1(p_keys text[], p_digest bytea)
returns void
language plpgsql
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
    if exists (select from THIS_SCHEMA.retention_in_use_v1(p_keys)) then
        raise exception using errcode = 'OW002', message = 'a run is still in use; nothing was purged';
    end if;
    for v_table in select * from THIS_SCHEMA.retention_rows(p_keys) as r where r.row_ids <> '{}' loop
        perform set_config('oceanway.purging', format('THIS_SCHEMA.%I', v_table.name)::regclass::oid::text, true);
        execute format('with deleted as (delete from THIS_SCHEMA.%I as t where t.ctid = any ($1) returning t.*) '
            'select array_agg(to_jsonb(d)) from deleted as d', v_table.name) into v_rows using v_table.row_ids;
        v_lines := v_lines || THIS_SCHEMA.retention_lines(v_table.name, v_rows);
    end loop;
    perform set_config('oceanway.purging', '', true);
    if sha256(convert_to(array_to_string(v_lines, ''), 'UTF8')) is distinct from p_digest then
        raise exception using errcode = 'OW002', message = 'the rows differ from their archive; nothing was purged';
    end if;
    insert into THIS_SCHEMA.purged (key, archive_digest) select k.key, p_digest from unnest(p_keys) as k (key)
    on conflict do nothing;
end $$;
