-- Purpose: returns the runs that cannot be purged, because one of their events is still in the outbox.
-- Locks: none.
-- Errors: none.
create or replace function core.retention_in_use_v1(p_keys text[])
returns setof text
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select r.run_id from core.run as r join core.wallet_reservation as w using (run_id)
    where r.run_id = any (p_keys) and exists (
        select from seapost.event as e where e.event_id in (r.run_created_event_id, w.wallet_reserved_event_id))
$$;
