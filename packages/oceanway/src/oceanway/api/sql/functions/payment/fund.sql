-- Purpose: credits a payment that is meant for OceanWay (REF-68): what was paid, less added tax, as a top-up, and the
--   discount as promotional credit. p_amount replaces their sum. A top-up that already has one of the payment's IDs as
--   its reference is taken as it is. A checkout corrects what its payment intent has credited.
-- Locks: the account; the caller holds the payment.
-- Errors: none.
-- Returns: why it is not credited; null if it is, or has failed.
create or replace function api.payment_fund(p_payment api.payment, p_amount numeric, p_by_operator boolean)
returns text
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_paid constant api.payment_event := api.payment_paid(p_payment.payment_id);
    v_prefix constant text := coalesce('ow.api/' || nullif(p_payment.tenant, 'default') || '|', '');
    v_top_up constant text := v_prefix || p_payment.payment_id;
    v_at constant timestamptz := least(v_paid.created_at, now());
    v_cash numeric := least(v_paid.amount, v_paid.price - coalesce(v_paid.discount, 0));
    v_credit numeric := coalesce(v_paid.discount, v_paid.price - v_cash, 0);
    v_events record;
    v_account billing.account;
    v_entry billing.deposit;
    v_cause text;
begin
    select bool_or(e.kind in ('refund', 'refund_total', 'dispute')) as has_taken,
        bool_or(e.kind = 'failed') as has_failed, bool_or(e.named_by = 'metadata') is true as is_marked,
        min(e.received_at) filter (where e.named_by <> 'nothing' or e.named_by is null and e.price > 0) as named_at
    into v_events from api.payment_event as e where e.payment_id = p_payment.payment_id;
    if p_amount is not null then
        v_credit := round(p_amount * v_credit / greatest(v_cash + v_credit, 0.001), greatest(scale(p_amount), 2));
        v_cash := p_amount - v_credit;
    end if;
    if v_events.named_at is null and p_payment.amount is null and not p_by_operator then
        -- No tenant is named, so the top-up can be any tenant's.
        select d.* into v_entry
        from (select k.tenant from api.key as k union select 'default') as t
        cross join unnest(array[p_payment.payment_id, v_paid.subject]) as i (id)
        join billing.deposit as d on d.deposit_ref = concat('ow.api/' || nullif(t.tenant, 'default') || '|', i.id)
        where d.kind = 'top_up' and v_events.has_taken and p_payment.dismissed_at is null order by d.booked_at limit 1;
        if not found then
            -- The payment intent of a subscription names neither its invoice nor its account.
            return case when v_events.has_taken and v_paid.price is null and (v_paid.kind is null or exists (
                    select from api.payment_event as e where e.obstacle in ('subscription', 'invoice')))
                then 'checkout_missing' when v_paid.kind is null and not exists (
                    select from api.payment_event as e where e.payment_id = p_payment.payment_id and e.named_by > '')
                then 'unpaid' else 'ignored' end;
        end if;
        p_payment.tenant := coalesce(substring(v_entry.deposit_ref from '^ow[.]api/([^|]+)[|]'), 'default');
        p_payment.account := v_entry.billing_account_id;
    elsif v_paid.kind is null then
        return case when v_events.has_taken then 'checkout_missing' when not v_events.has_failed then 'unpaid' end;
    elsif p_payment.amount is null then
        select * into v_account from billing.account as a
        where a.billing_account_id = p_payment.account for no key update;
        select * into v_entry from billing.deposit as d where d.deposit_ref in (v_top_up, v_prefix || v_paid.subject)
        order by d.booked_at limit 1;
        v_cause := case
            when p_payment.is_manual and not p_by_operator then 'dismissed'
            when v_paid.obstacle is not null and not p_by_operator
                -- The metadata of its payment intent, or a top-up with its ID, shows what a checkout has sold.
                and not (v_paid.obstacle = 'unmarked' and (v_events.is_marked or v_entry.kind is not null))
                then v_paid.obstacle
            when v_account.currency is null then 'account_unknown'
            when v_account.opened_at > v_events.named_at and not (v_events.is_marked or p_by_operator)
                then 'account_newer'
            when p_amount is null and v_account.currency <> v_paid.currency then 'currency_differs'
            when (v_entry.billing_account_id, v_entry.kind) <> (p_payment.account, 'top_up')
                or v_entry.amount not in (v_cash, v_cash + v_credit) then 'reference_used' end;
        if v_cause is not null then
            return v_cause;
        elsif v_entry.kind is null and v_cash > 0 then
            perform api.account_fund_v1(p_payment.account, v_top_up, 'top_up', v_cash, v_at, null);
        end if;
    elsif v_cash < p_payment.amount then
        perform billing.account_post(format('|void|%s|tax', v_top_up), p_payment.account, 'void',
            v_cash - p_payment.amount, v_top_up, v_at, null);
    end if;
    if v_entry.kind is null and v_credit > 0 then
        perform api.account_fund_v1(p_payment.account, v_top_up || ':discount', 'credit', v_credit, v_at, null);
    end if;
    update api.payment as p
    set tenant = p_payment.tenant, account = p_payment.account, top_up = coalesce(v_entry.deposit_ref, v_top_up),
        amount = coalesce(v_entry.amount, v_cash), credit = case when v_entry.kind is null then v_credit else 0 end,
        awaits_checkout = v_entry.kind is null and p_amount is null and v_paid.price is null
    where p.payment_id = p_payment.payment_id;
    return null;
end $$;
