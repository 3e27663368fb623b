-- Purpose: called by billing when the ledger has changed what a run is charged: by collecting debt, or for usage that
--   the API has not charged in advance. A window's calls have paid already.
-- Locks: none; the caller holds the account.
-- Errors: none.
create or replace function api.credit_follow_ledger(p_account text, p_run text, p_before numeric, p_after numeric)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_call text;
    v_others numeric;
begin
    if exists (select from api.spending_window as w where w.run_id = p_run) then
        return;
    end if;
    select api.run_call_id(a.run_id) into v_call from api.run as a where a.run_id = p_run;
    v_others := case when found then api.call_total(v_call) - p_after else 0 end;
    perform api.credit_follow(p_account, coalesce(v_call, p_run), v_others + p_before, v_others + p_after, coalesce(
        (select coalesce(c.occurred_at, r.admitted_at) from billing.reservation as r
         left join api.call as c on c.call_id = r.run_id where r.run_id = p_run and v_others + p_before = 0
           and not exists (select from billing.accepted_charge as k where k.billing_reservation_id = p_run)),
        'infinity'));
end $$;
