-- Purpose: the namespaces whose oldest result is older than the journal period (P6-08).
-- Locks: none
-- Errors: none
create or replace function orbit.retention_namespaces_v1()
returns setof text
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return query
        select n.name::text from orbit.namespaces as n cross join orbit.retention_policy as p
        where (select e.created_at from orbit.result_events as e where e.namespace_id = n.namespace_id
               order by e.sequence limit 1) <= now() - make_interval(secs => p.journal_seconds)
        order by n.name;
end $$;
