-- Purpose: the audit ID of the latest retry-now or job among the last 100 audit records, or 0. When it rises, a
-- dispatcher stops relying on the earlier failures of webhook endpoints (WHK-05).
-- Locks: none.
-- Errors: none.
create or replace function seapost.redelivery_latest_v1()
returns bigint
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select coalesce(max(a.audit_id), 0)
    from (select r.audit_id, r.action from seapost.audit_record as r order by r.audit_id desc limit 100) as a
    where a.action in ('destination.retry_now', 'redelivery.start', 'redelivery.resume')
$$;
