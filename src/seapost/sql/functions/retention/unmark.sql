-- Purpose: drops the check constraints that prepared a split, once the split is done or abandoned. Releases up to
-- 0.10.0 named them `ends_`.
-- Locks: ACCESS EXCLUSIVE on the partitions; the caller holds them.
-- Errors: none.
create or replace function seapost.retention_unmark(p_source_kind text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_mark record;
begin
    for v_mark in
        select c.conrelid::regclass::text as partition_name, c.conname from pg_constraint as c
        join pg_inherits as i on i.inhrelid = c.conrelid
        join pg_class as p on p.oid = i.inhparent
        where p.relnamespace = 'seapost'::regnamespace and p.relname = any (seapost.retention_tables(p_source_kind))
          and c.contype = 'c' and c.conname ~ '^(split|ends)_[0-9a-f]{12}$' loop
        execute format('alter table %s drop constraint %I', v_mark.partition_name, v_mark.conname);
    end loop;
end $$;
