-- Purpose: what an account has been charged for a reservation, with its advance and without its debt.
-- Locks: none.
-- Errors: none; 0 for an unknown reservation.
create or replace function billing.advance_cost(p_reservation text)
returns numeric
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    return (
        select case when r.state = 'open' and v.amount is not null then r.reserved_amount
            else coalesce(r.settled, 0) end - coalesce(v.amount, 0)
        from (values (1)) as one
        left join billing.reservation as r on r.billing_reservation_id = p_reservation
        left join billing.advance as v on v.billing_reservation_id = p_reservation);
end $$;
