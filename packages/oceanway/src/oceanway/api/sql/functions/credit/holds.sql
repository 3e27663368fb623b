-- Purpose: what is still reserved for an account's calls and runs that were admitted before p_end.
-- Locks: none.
-- Errors: none.
create or replace function api.credit_holds(p_account text, p_end timestamptz)
returns numeric
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    return (
        select coalesce(sum(c.reserved), 0) from api.call as c
        where c.account = p_account and c.occurred_at < p_end
          and (c.outcome is null or (c.outcome = 'failed' and c.run_due_at is not null))
    ) + (
        select coalesce(sum(v.held), 0) from api.review as v join api.call as c using (call_id)
        where v.account = p_account and v.run_id is null and c.occurred_at < p_end
    ) + (
        select coalesce(sum(r.reserved_amount), 0) from billing.reservation as r
        left join api.call as c on c.call_id = r.run_id
        where r.billing_account_id = p_account and r.state = 'open' and coalesce(c.occurred_at, r.admitted_at) < p_end
          and not exists (select from api.spending_window as w where w.run_id = r.run_id)
          and not exists (select from billing.advance as v where v.billing_reservation_id = r.billing_reservation_id));
end $$;
