-- Purpose: the samples of metrics_v1, and the reason of each subscription (OPS-06). Servers that call metrics_v1 fail
--   on a metric that they do not know.
-- Locks: none
-- Errors: none
create or replace function orbit.metrics_v2(p_names boolean)
returns table (metric text, labels text[], value double precision)
language plpgsql
stable
set jit = off
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return query select * from orbit.metrics_v1(p_names);
    return query
        select 'subscription_reason', case when p_names then array[s.namespace::text, s.name::text]
            else array[s.namespace_id::text, s.subscription_id::text] end || coalesce(s.reason, 'moving'), 1::float8
        from orbit.subscription_status as s where not s.legacy;
end $$;
