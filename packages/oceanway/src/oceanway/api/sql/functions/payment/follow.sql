-- Purpose: posts the share that refunds and disputes have taken back of a booked payment, less what was posted by hand
--   (REF-68), and takes that share of its discount as far as it is unspent. Idempotent.
-- Locks: the account; the caller holds the payment.
-- Errors: none.
-- Returns: why an operator must check the payment, or null.
create or replace function api.payment_follow(p_payment api.payment)
returns text
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_paid api.payment_event := api.payment_paid(p_payment.payment_id);
    v_taken record;
    v_hand record;
    v_posted record;
    v_total numeric;
    v_disputed numeric;
    v_credit numeric;
begin
    -- Without an event of the payment itself, its top-up stands for what was paid.
    select coalesce(v_paid.currency, a.currency), nullif(coalesce(v_paid.amount, p_payment.amount), 0)
    into v_paid.currency, v_paid.amount from billing.account as a
    where a.billing_account_id = p_payment.account for no key update;
    select * into v_taken from api.payment_share(p_payment, v_paid, 'infinity');
    select * into v_hand from api.payment_by_hand(p_payment);
    select count(*) as entries, coalesce(-sum(d.amount) filter (
            where starts_with(d.deposit_ref, '|chargeback') and strpos(d.deposit_ref, d.origin_ref || '|') > 0),
            0) as disputed,
        coalesce(-sum(d.amount) filter (where d.origin_ref <> p_payment.top_up), 0) as credit
    into v_posted from billing.deposit as d
    where d.billing_account_id = p_payment.account
      and d.origin_ref in (p_payment.top_up, p_payment.top_up || ':discount');
    v_total := v_taken.refunded + v_taken.disputed;
    v_total := greatest(0, v_total - greatest(p_payment.by_hand + v_hand.amount, 0), least(
        -- What is posted stays, unless Stripe returns it or an entry by hand repeats it.
        v_hand.posted + least(v_total - p_payment.refunded - p_payment.disputed, 0),
        v_total - greatest(p_payment.by_hand + v_hand.repeated, 0)));
    v_disputed := greatest(
        least(v_posted.disputed + v_taken.disputed - p_payment.disputed, v_taken.disputed, v_total),
        v_total - v_taken.refunded, 0);
    perform api.payment_post(p_payment, v_paid, v_total, v_disputed, v_posted.entries);
    select least(v_taken.credit - v_posted.credit, c.unspent) into v_credit from api.credit as c
    where c.credit_ref = p_payment.top_up || ':discount' and c.ends_at = 'infinity' and v_taken.credit is not null
      and p_payment.credit > 0;
    perform api.payment_post_credit(p_payment, v_paid, v_credit, v_posted.entries) where v_credit is not null;
    if v_credit <> 0 then
        update api.credit as c set amount = c.amount - v_credit, unspent = c.unspent - v_credit
        where c.credit_ref = p_payment.top_up || ':discount';
        perform api.credit_apply(p_payment.account);
    end if;
    update api.payment as p set refunded = v_taken.refunded, disputed = v_taken.disputed
    where p.payment_id = p_payment.payment_id;
    if (v_hand.last_at is not null or p_payment.by_hand > 0) and exists (
        select from api.payment_events(p_payment.payment_id) as e
        where e.kind in ('refund', 'refund_total', 'dispute') and e.amount > 0)
    then
        update api.payment as p set reported_at = greatest(p.reported_at, v_hand.last_at)
        where p.payment_id = p_payment.payment_id;
        return 'posted_by_hand';
    end if;
    return (  -- Stripe reports refunds singly, and a charge's total exceeds them
        select 'refunds_differ' from (
            select e.kind = 'refund' as is_single, max(e.amount) as amount, min(e.stage) as first, max(e.stage) as last,
                max(e.received_at) as at
            from api.payment_events(p_payment.payment_id) as e where e.kind in ('refund', 'refund_total')
            group by e.kind, e.subject) as r
        having max(r.at) > coalesce(p_payment.dismissed_at, '-infinity') and bool_or(r.is_single and r.first = 0)
           and v_taken.reported > coalesce(sum(r.amount) filter (where r.is_single and r.last = 0), 0));
end $$;
