-- Purpose: locks the fences of several reservations in a fixed order, before this transaction processes any of them
--   (AMB-28).
-- Locks: the fences in order, then the settlement watermarks of their reservations in order.
-- Errors: none.
create or replace function billing.finalization_fence_hold_v1(p_reservations text[])
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan  -- avoids replanning on every call
as $$
begin
    perform from billing.finalization_fence as f
    where f.billing_reservation_id = any (p_reservations) order by f.billing_finalization_fence_id for no key update;
    perform from billing.settlement_inbox as i
    where i.billing_reservation_id = any (p_reservations) order by i.settlement_dimension_id for no key update;
end $$;
