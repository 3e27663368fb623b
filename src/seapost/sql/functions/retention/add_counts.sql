-- Purpose: adds two JSON objects of counts, key by key.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_add_counts(p_first jsonb, p_second jsonb)
returns jsonb
language sql
immutable
set search_path = pg_catalog, pg_temp
as $$
    select coalesce(jsonb_object_agg(s.name, s.total), '{}')
    from (select e.key as name, sum(e.value::bigint) as total
          from (select * from jsonb_each_text(p_first) union all select * from jsonb_each_text(p_second)) as e
          group by e.key) as s
$$;
