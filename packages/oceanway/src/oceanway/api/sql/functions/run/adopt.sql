-- Purpose: gives a succeeded run that has no accepted charges those of its latest report. A run that is not finalized
--   is paid in full; otherwise the ledger says what is paid and waived.
-- Locks: none; the caller holds the run and the account.
-- Errors: none; an unknown run is ignored.
create or replace function api.run_adopt(p_run text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    insert into billing.accepted_charge (billing_reservation_id, charge_dimension_key, billing_account_id, quantity,
        unit_price, paid, waived)
    select p_run, u.unit, a.account, q.quantity, q.price, p.paid,
        least(coalesce(d.waived_amount, 0), q.quantity * q.price - p.paid)
    from api.run as a
    join billing.reservation as r using (run_id)
    join api.price_book as b on b.name = a.price_book and b.version = a.price_book_version
    cross join unnest(a.units) as u (unit)
    cross join lateral (values (coalesce((a.reports -> -1 ->> u.unit)::numeric, 0), (b.prices ->> u.unit)::numeric))
        as q (quantity, price)
    left join billing.dimension_state as d on d.billing_reservation_id = p_run and d.charge_dimension_key = u.unit
    cross join lateral (values (
        least(q.quantity * q.price, case when r.state <> 'open' then coalesce(d.settled_amount, 0) end))) as p (paid)
    where a.run_id = p_run
      and not exists (select from billing.accepted_charge as c where c.billing_reservation_id = p_run);
    if found then
        perform billing.advance_sync(p_run, a.account) from api.run as a where a.run_id = p_run;
    end if;
end $$;
