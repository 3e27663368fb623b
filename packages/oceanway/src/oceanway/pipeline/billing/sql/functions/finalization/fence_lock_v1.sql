-- Purpose: locks the fences of reservations and returns their states, for a decision in this transaction (FIN-02,
--   CAT-02, AMB-28). A reservation that is not bound yet has no row.
-- Locks: the fences in order, then the settlement watermarks of their reservations in order.
-- Errors: none.
create or replace function billing.finalization_fence_lock_v1(p_reservations text[])
returns table (billing_reservation_id text, state jsonb)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan  -- avoids replanning on every call
as $$
begin
    perform billing.finalization_fence_hold_v1(p_reservations);
    return query
    select f.billing_reservation_id, billing.finalization_fence_state(f.billing_reservation_id)
    from billing.finalization_fence as f
    where f.billing_reservation_id = any (p_reservations);
end $$;
