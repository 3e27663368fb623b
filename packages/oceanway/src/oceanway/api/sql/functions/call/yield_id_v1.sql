-- Purpose: frees the ID of an account's call for another attempt, unless the call has a report, a decision or a run of
--   its own. The call's new ID is p_prefix and its own attempt. If it is still open, it expires and goes to review.
--   An open call without an attempt was admitted in advance, and the attempt takes it over instead. An attempt that has
--   lost the ID does not get it back.
-- Locks: the call, the account, then the window.
-- Errors: none.
create or replace function api.call_yield_id_v1(p_call text, p_account text, p_attempt uuid, p_prefix text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_call api.call;
    v_new text;
    v_window bigint;
begin
    select * into v_call from api.call as c where c.call_id = p_call for update;
    if not found or v_call.account <> p_account or v_call.attempt_id = p_attempt or v_call.reports <> '[]'
        or exists (select from api.run as a where a.run_id = p_call)
        or exists (select from api.record as r where r.record_id = p_call || '/expired')
        or exists (select from api.record as r where r.record_id = p_prefix || p_attempt::text)
    then
        return;
    elsif v_call.outcome is null and v_call.attempt_id is null then
        update api.call as c set attempt_id = p_attempt where c.call_id = p_call;
        return;
    elsif v_call.outcome is null then
        perform api.call_close(v_call, 'expired');
    end if;
    v_new := p_prefix || coalesce(v_call.attempt_id, gen_random_uuid())::text;
    perform from billing.account as a where a.billing_account_id = p_account for no key update;
    update api.record as r set record_id = v_new, run_id = v_new where r.record_id = p_call;
    with review as (update api.review as v set call_id = v_new where v.call_id = p_call)
    update api.call as c set call_id = v_new where c.call_id = p_call returning c.window_id into v_window;
    update api.spending_window as w set due_at = now()  -- its run has a digest of the calls' IDs
    where w.window_id = v_window and w.state = 'posted' and exists (select from api.run as a where a.run_id = w.run_id);
end $$;
