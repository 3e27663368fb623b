-- Purpose: closes any subscription, including one whose credential is lost (P6-09).
-- Locks: subscription row
-- Errors: OB016, OB017, OB020, OB026
create or replace function orbit.admin_close_subscription_v1(p_subscription_id text, p_reason text, p_discard boolean)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return orbit.subscription_close(null, orbit.subscription_lock(p_subscription_id), p_reason, p_discard);
end $$;
