-- Purpose: deletes idempotency keys older than 24 hours; returns how many.
-- Locks: the keys, skipping locked ones.
-- Errors: none.
create or replace function api.request_purge_v1(p_limit integer)
returns bigint
language sql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off  -- with statistics from before a backlog, the planner would read the whole table
set enable_bitmapscan = off
set enable_hashjoin = off
set enable_mergejoin = off
set jit = off
as $$
    with deleted as (
        delete from api.request as r
        where (r.tenant, r.idempotency_key) in (
            select o.tenant, o.idempotency_key from api.request as o where o.created_at < now() - interval '24 hours'
            limit p_limit for update skip locked)
        returning 1)
    select count(*) from deleted
$$;
