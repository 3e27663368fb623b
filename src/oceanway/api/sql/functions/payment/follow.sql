-- Purpose: posts the change of what refunds, or disputes, have taken back of a booked payment. What an operator has
--   already posted against its top-up is not taken again, and only what Stripe's events took is returned.
-- Locks: none; the caller holds the payment and the account.
-- Errors: none.
create or replace function api.payment_follow(
    p_payment api.payment, p_top_up text, p_is_dispute boolean, p_before numeric, p_after numeric
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_posted record;
    v_amount numeric;
begin
    select count(*) as entries, coalesce(-sum(d.amount) filter (where k.is_alike), 0) as taken,
        coalesce(-sum(d.amount) filter (where k.is_alike and strpos(d.deposit_ref, p_top_up || '|') > 0), 0) as own
    into v_posted from billing.deposit as d
    cross join lateral (values (starts_with(d.deposit_ref, '|chargeback') = p_is_dispute)) as k (is_alike)
    where d.billing_account_id = p_payment.account and d.origin_ref = p_top_up;
    v_amount := case when p_after > p_before then greatest(least(p_after - p_before, p_after - v_posted.taken), 0)
        else -least(p_before - p_after, v_posted.own) end;
    if v_amount <> 0 then
        perform api.account_take_back(
            p_payment.account,
            case when p_is_dispute then 'chargeback' else 'refund' end
                || case when v_amount < 0 then '_reversed' else '' end,
            format('%s|%s', p_top_up, v_posted.entries + 1), v_amount, p_top_up,
            (select least(max(e.created_at), now()) from api.payment_event as e
             where e.payment_id = p_payment.payment_id and e.kind in ('refund', 'refund_total', 'dispute')
               and (e.kind = 'dispute') = p_is_dispute));
    end if;
end $$;
