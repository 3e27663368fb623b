-- Purpose: the credentials of one namespace, or of all (null), as JSON (OPS-08).
-- Locks: none
-- Errors: OB026 unknown namespace
create or replace function orbit.admin_list_credentials_v1(p_namespace text)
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
        select x.credential_id, n.name as namespace, a.name as application, x.name,
            case when x.revoked_at is not null then 'revoked' when x.expires_at <= clock_timestamp() then 'expired'
                 else 'valid' end as status,
            x.actions, x.all_queues,
            array(select q.name from orbit.queues as q where q.queue_id = any (x.queue_ids) order by q.name) as queues,
            orbit.time_text(x.expires_at) as expires_at, x.rotated_from, x.own_results, x.all_results
        from orbit.credentials as x join orbit.applications as a using (namespace_id, application_id)
        join orbit.namespaces as n using (namespace_id)
        where v_id is null or n.namespace_id = v_id
        order by n.name, x.name, x.created_at) as b;
end $$;
