-- Purpose: returns a summary of a projection version's applied events and a digest of each table, from one snapshot.
-- Used to compare a projection rebuilt from archives with the live one.
-- Locks: none.
-- Errors: SP013 a projection table is missing.
create or replace function seapost.archive_view_v1(p_name text, p_version text)
returns table (applied bigint, tables jsonb)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select (select coalesce(sum(s.applied_count), 0)::bigint from seapost.projection_summary as s
            where s.projection_name = p_name and s.projection_version = p_version),
        (select coalesce(
            jsonb_agg(jsonb_build_object('table', t.schema_name || '.' || t.table_name, 'rows', n.row_count::bigint,
                'setDigest', seapost.completeness_set_digest(n.row_count, n.sum_a, n.sum_b))
                    order by t.schema_name, t.table_name), '[]')
         from seapost.projection_table as t
         cross join lateral seapost.completeness_row_sum(t.schema_name, t.table_name) as n
         where t.projection_name = p_name and t.projection_version = p_version)
    where exists (select from seapost.projection_version as v
                  where v.projection_name = p_name and v.projection_version = p_version)
$$;
