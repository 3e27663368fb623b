-- Purpose: makes p_usage the accepted charges of a run, which need not exist yet (REF-59). A decrease cancels debt,
--   then waivers, and refunds the rest. An increase is debt. Then all debt is paid if p_is_covered, and otherwise
--   the amounts of p_payments, by unit.
-- Locks: none; the caller holds the run and the account, and has called run_adopt.
-- Errors: none.
create or replace function api.run_accept(
    p_run text, p_account text, p_prices jsonb, p_usage jsonb, p_is_covered boolean, p_payments jsonb default '{}'
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    insert into billing.accepted_charge (billing_reservation_id, charge_dimension_key, billing_account_id, quantity,
        unit_price, paid, waived)
    select p_run, u.unit, p_account, 0, (p_prices ->> u.unit)::numeric, 0, 0 from jsonb_object_keys(p_usage) as u (unit)
    on conflict do nothing;
    update billing.accepted_charge as c set (quantity, paid, waived) = (
        select q.quantity, case when p_is_covered then q.quantity * c.unit_price - w.waived
            when q.quantity > 0 then p.paid + coalesce((p_payments ->> c.charge_dimension_key)::numeric, 0) else 0 end,
            w.waived
        from (values (coalesce((p_usage ->> c.charge_dimension_key)::numeric, 0))) as q (quantity)
        cross join lateral (values (least(c.paid, q.quantity * c.unit_price))) as p (paid)
        cross join lateral (values (least(c.waived, q.quantity * c.unit_price - p.paid))) as w (waived))
    where c.billing_reservation_id = p_run;
    if found then
        delete from billing.accepted_charge as c
        where c.billing_reservation_id = p_run and c.quantity = 0
          and not exists (select from api.run as a where a.run_id = p_run);
        perform billing.advance_sync(p_run, p_account);
    end if;
end $$;
