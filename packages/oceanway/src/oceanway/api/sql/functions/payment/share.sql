-- Purpose: payment_taken as shares of the payment's top-up and credit. `reported` are the refunds in Stripe's currency.
-- Locks: none.
-- Errors: none.
create or replace function api.payment_share(p_payment api.payment, p_paid api.payment_event, p_until timestamptz)
returns table (reported numeric, refunded numeric, disputed numeric, credit numeric)
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select t.refunded,
        coalesce(round(p_payment.amount * least(t.refunded, p_paid.amount) / p_paid.amount, places), 0),
        coalesce(round(p_payment.amount * least(t.disputed, p_paid.amount) / p_paid.amount, places), 0),
        round(p_payment.credit * least(t.refunded + t.disputed, p_paid.amount) / p_paid.amount, places)
    from api.payment_taken(p_payment.payment_id, p_paid.currency, p_until) as t
    cross join greatest(scale(p_payment.amount), 2) as places
$$;
