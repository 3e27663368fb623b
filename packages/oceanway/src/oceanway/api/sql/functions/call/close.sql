-- Purpose: ends an open call: swaps its reservation for its exact cost, even above the balance, and adds it to a
--   window. A failed call with usage keeps its reservation for a run of its own, because metering decides whether it is
--   charged. Stores the reports of p_call too. An expired call of an attempt or the LiteLLM plug-in gets a review.
-- Locks: the account, then its window; the caller holds the call.
-- Errors: OW003 as call_cost.
create or replace function api.call_close(p_call api.call, p_outcome text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_share constant jsonb := case p_outcome when 'succeeded' then p_call.reports -> -1 else '{}' end;
    v_needs_run constant boolean := p_outcome = 'failed' and p_call.reports <> '[]';
    v_cost record := api.call_cost(p_call.price_book, v_share);
    v_window bigint;
begin
    perform billing.account_hold(
        p_call.account, case when v_needs_run then 0 else v_cost.amount - p_call.reserved end, false);
    v_window := api.window_add(p_call.account, p_call.price_book, p_call.occurred_at, v_cost.amount, v_cost.volume);
    update api.call as c
    set outcome = p_outcome, closed_at = now(), reports = p_call.reports, share = v_share, amount = v_cost.amount,
        window_id = v_window, run_due_at = case when v_needs_run then now() end
    where c.call_id = p_call.call_id;
    if p_outcome = 'expired' and (p_call.attempt_id is not null or p_call.call_id ~ '(^|[|])litellm-[0-9a-f-]{36}$')
    then
        insert into api.review (call_id, account, cause, detail, held)
        values (p_call.call_id, p_call.account, 'expired', format('the %s never reported the end of the call',
            case when p_call.attempt_id is null then 'proxy' else 'program' end), 0)
        on conflict do nothing;
    end if;
    perform api.credit_follow(p_call.account, p_call.call_id, 0, v_cost.amount, p_call.occurred_at);
end $$;
