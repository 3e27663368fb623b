-- Purpose: starts the checksums of a new projection version with the rows that its migration has inserted. It passes
-- over a table that has a checksum, or more rows than this transaction has inserted.
-- Locks: the rows it inserts.
-- Errors: none.
create or replace function seapost.completeness_seed_v1(p_name text, p_version text)
returns void
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    insert into seapost.projection_table_sum (projection_name, projection_version, schema_name, table_name, slot,
        row_count, sum_a, sum_b)
    select p_name, p_version, t.schema_name, t.table_name, 0, n.row_count, n.sum_a, n.sum_b
    from seapost.projection_table as t
    cross join lateral seapost.completeness_row_sum(t.schema_name, t.table_name) as n
    where t.projection_name = p_name and t.projection_version = p_version
      and n.row_count between 1
          and pg_stat_get_xact_tuples_inserted(to_regclass(format('%I.%I', t.schema_name, t.table_name)))
      and not exists (select from seapost.projection_table_sum as s
          where (s.projection_name, s.projection_version, s.schema_name, s.table_name)
              = (p_name, p_version, t.schema_name, t.table_name))
$$;
