-- Purpose: corrects a whole run that has succeeded. Its units only rise or only fall.
-- Locks: the account; the caller holds the run.
-- Errors: OW001 the run is sealed.
-- Returns: false, without the correction, for new debt of a run whose payments the ledger does not have yet. That
--   increase must wait: a finalization charges whatever is reported, and a case opens for all that is not settled.
--   Also false if the balance covers debt that the run keeps: only another quantity would close its case.
create or replace function api.run_correct(p_run api.run, p_usage jsonb)
returns boolean
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_book api.price_book;
    v_before numeric;
    v_rise numeric;
    v_debt numeric;
    v_is_covered boolean;
    v_is_possible boolean;
begin
    perform from billing.account as a where a.billing_account_id = p_run.account for no key update;
    select * into strict v_book from api.price_book as b
    where b.name = p_run.price_book and b.version = p_run.price_book_version;
    perform api.credit_apply(p_run.account);
    v_before := billing.advance_cost(p_run.run_id);
    perform api.run_adopt(p_run.run_id);
    v_rise := (api.call_cost(v_book.ordinal, p_usage)).amount
        - (api.call_cost(v_book.ordinal, p_run.reports -> -1)).amount;
    select b.available - b.debt >= v_rise into v_is_covered from api.account_balances_v1(p_run.account) as b;
    v_debt := api.call_debt(p_run.run_id);
    v_is_possible := case when v_is_covered then v_debt = 0 or v_debt + v_rise <= 0 else v_rise <= 0 or not (
        exists (select from billing.reservation as r where r.run_id = p_run.run_id and r.state = 'open') or exists (
            select from billing.accepted_charge as c
            join billing.dimension_state as d using (billing_reservation_id, charge_dimension_key)
            where c.billing_reservation_id = p_run.run_id and c.paid > d.settled_amount)) end;
    if v_is_possible then
        perform api.run_append(p_run.run_id, p_usage);
        perform api.run_accept(p_run.run_id, p_run.account, v_book.prices, p_usage, v_is_covered);
    end if;
    perform api.credit_follow(p_run.account, p_run.run_id, v_before, billing.advance_cost(p_run.run_id));
    return v_is_possible;
end $$;
