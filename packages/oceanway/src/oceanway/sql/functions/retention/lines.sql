-- Purpose: formats the rows of one table as sorted lines of an archive file.
-- Locks: none.
-- Errors: none.
create or replace function THIS_SCHEMA.retention_lines(p_table text, p_rows jsonb[])
returns text
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select string_agg(format(E'{"table": "THIS_SCHEMA.%s", "row": %s}\n', p_table, r.line), '' order by r.line)
    from (select u.item::text collate "C" from unnest(p_rows) as u (item)) as r (line)
$$;
