-- Purpose: creates the table for a future partition, with the same definition as the other partitions.
-- Locks: none on existing objects.
-- Errors: 42P07 the table already exists.
create or replace function seapost.retention_make(p_table text, p_partition text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    execute format('create table seapost.%I (like seapost.%I including all)', p_partition, p_table);
    execute format(
        'create trigger keep before truncate on seapost.%I for each statement execute function seapost.refuse_change()',
        p_partition);
end $$;
