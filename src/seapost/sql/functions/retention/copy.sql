-- Purpose: copies the rows of some events from a table into its future partition, skipping rows that are already there.
-- Locks: the rows inserted, which no other transaction reads.
-- Errors: none.
create or replace function seapost.retention_copy(p_table text, p_partition text, p_event_ids uuid[])
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
declare
    v_columns constant text := (
        select string_agg(format('%I', a.attname), ', ' order by a.attnum) from pg_attribute as a
        where a.attrelid = format('seapost.%I', p_table)::regclass and a.attnum > 0 and not a.attisdropped
          and a.attgenerated = '');
begin
    execute format(
        'insert into seapost.%I (%s) select %s from seapost.%I as s where s.event_id = any ($1) on conflict do nothing',
        p_partition, v_columns, v_columns, p_table) using p_event_ids;
end $$;
