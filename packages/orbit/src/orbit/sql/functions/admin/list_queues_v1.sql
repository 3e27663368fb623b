-- Purpose: the queues of one namespace, or of all (null), as JSON (OPS-08).
-- Locks: none
-- Errors: OB026 unknown namespace
create or replace function orbit.admin_list_queues_v1(p_namespace text)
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
        select x.queue_id, n.name as namespace, x.name, x.enabled, x.max_running, x.lease_seconds, x.backoff_seconds,
            x.backoff_seconds_max, x.last_turn is not null as take_turns, x.effect_policy
        from orbit.queues as x
        join orbit.namespaces as n using (namespace_id)
        where v_id is null or n.namespace_id = v_id
        order by n.name, x.name, x.created_at) as b;
end $$;
