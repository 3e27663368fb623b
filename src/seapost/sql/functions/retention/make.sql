-- Purpose: creates the table for a future partition, with the same definition as the other partitions. A role that
-- may read the table and all of them may read this one too, so that its pg_dump keeps working. That does not apply
-- under row security, which the new partition lacks.
-- Locks: none on existing objects.
-- Errors: 42P07 the table already exists.
create or replace function seapost.retention_make(p_table text, p_partition text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_table constant regclass := format('seapost.%I', p_table);
    v_relations constant oid[] := v_table::oid || array(
        select i.inhrelid from pg_inherits as i where i.inhparent = v_table);
    v_column name;
    v_reader text;
begin
    execute format('create table seapost.%I (like seapost.%I including all)', p_partition, p_table);
    for v_column in  -- LIKE does not copy statistics targets
        select a.attname from pg_attribute as a
        where a.attrelid = v_table and a.attnum > 0 and not a.attisdropped and a.attstattarget = 0
    loop
        execute format('alter table seapost.%I alter column %I set statistics 0', p_partition, v_column);
    end loop;
    execute format(
        'create trigger keep before truncate on seapost.%I for each statement execute function seapost.refuse_change()',
        p_partition);
    for v_reader in
        select case a.grantee when 0 then 'public' else a.grantee::regrole::text end
        from pg_class as c cross join aclexplode(c.relacl) as a
        where c.oid = any (v_relations) and not c.relrowsecurity
          and a.privilege_type = 'SELECT' and a.grantee <> c.relowner
        group by a.grantee having count(distinct c.oid) = cardinality(v_relations)
    loop
        execute format('grant select on seapost.%I to %s', p_partition, v_reader);
    end loop;
end $$;
