-- Purpose: detaches a partition and drops its foreign keys. At guard level strict, they would block the removal of the
-- rows that they reference.
-- Locks: ACCESS EXCLUSIVE on the table, the partition and the referenced tables; the caller holds them.
-- Errors: 23503 rows of other partitions reference its rows.
create or replace function seapost.retention_detach(p_table text, p_partition text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off  -- for PostgreSQL's search for referencing rows
set enable_hashjoin = off
as $$
declare
    v_key text;
begin
    execute format('alter table seapost.%I detach partition seapost.%I', p_table, p_partition);
    for v_key in select k.conname from pg_constraint as k
                 where k.conrelid = format('seapost.%I', p_partition)::regclass and k.contype = 'f'
                   and k.conparentid = 0 loop
        execute format('alter table seapost.%I drop constraint %I', p_partition, v_key);
    end loop;
end $$;
