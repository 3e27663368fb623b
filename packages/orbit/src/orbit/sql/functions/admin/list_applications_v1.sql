-- Purpose: the applications of one namespace, or of all (null), as JSON (OPS-08).
-- Locks: none
-- Errors: OB026 unknown namespace
create or replace function orbit.admin_list_applications_v1(p_namespace text)
returns setof text
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_id text := case when p_namespace is not null then orbit.namespace_named(p_namespace) end;
begin
    return query select row_to_json(b)::text from (
        select x.application_id, n.name as namespace, n.enabled as namespace_enabled, x.name, x.enabled,
            q.max_open_tasks
        from orbit.applications as x left join orbit.application_quotas as q using (application_id)
        join orbit.namespaces as n using (namespace_id)
        where v_id is null or n.namespace_id = v_id
        order by n.name, x.name, x.created_at) as b;
end $$;
