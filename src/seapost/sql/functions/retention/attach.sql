-- Purpose: attaches a table as a partition. A null bound is unbounded.
-- Locks: ACCESS EXCLUSIVE on the partition, SHARE UPDATE EXCLUSIVE on the table; the caller holds both.
-- Errors: 23514 a row is outside the bounds.
create or replace function seapost.retention_attach(p_table text, p_partition text, p_low uuid, p_high uuid)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off  -- for PostgreSQL's foreign key check
set enable_hashjoin = off
as $$
begin
    execute format('alter table seapost.%I attach partition seapost.%I for values from (%s) to (%s)',
        p_table, p_partition, coalesce(quote_literal(p_low), 'minvalue'), coalesce(quote_literal(p_high), 'maxvalue'));
end $$;
