-- Purpose: changes the owner of any subscription (P6-07).
-- Locks: subscription row
-- Errors: OB016, OB017, OB020, OB026
create or replace function orbit.admin_rebind_subscription_v1(
    p_subscription_id text, p_credential_id text, p_reason text
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return orbit.subscription_rebind(null, orbit.subscription_lock(p_subscription_id), p_credential_id, p_reason);
end $$;
