-- Purpose: delivery_recover_v2 without backoff: every delivery is due again after `p_delay`.
-- Locks: those of delivery_recover_v2.
-- Errors: SP013 invalid argument.
create or replace function seapost.delivery_recover_v1(p_limit int, p_delay interval default interval '0')
returns table (destination text, recovered bigint)
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    select r.destination, r.recovered from seapost.delivery_recover_v2(p_limit, p_delay, null) as r
$$;
