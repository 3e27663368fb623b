-- Purpose: removes a repaid advance, so that the reservation's remaining debt can be collected. The caller has checked
--   that the ledger has the run's latest usage. Only corrections accepted by release 0.3.0 leave one.
-- Locks: the advance. No money moves, so the account is not needed.
-- Errors: none.
create or replace function billing.advance_end(p_reservation text)
returns void
language sql
set search_path = pg_catalog, pg_temp
as $$
    delete from billing.advance as v where v.billing_reservation_id = p_reservation and v.amount = 0
      and not exists (select from billing.accepted_charge as c where c.billing_reservation_id = p_reservation)
$$;
