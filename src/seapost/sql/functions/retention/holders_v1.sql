-- Purpose: retention_holders_v2 for a consumer in another database.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_holders_v1(p_to uuid, p_since timestamptz)
returns table (consumer text, destination text, reason text, event_id uuid, event_count bigint)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select * from seapost.retention_holders_v2(p_to, p_since, false)
$$;
