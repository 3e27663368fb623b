-- Purpose: makes a payment's own entries add up to p_total, of which p_disputed are chargebacks, and gives each month
--   the amount that payment_history has for it. Idempotent. References end in a number for this booking and reason,
--   then `.2` and so on for further months, and `.netted` for a reversal that returned no cash.
-- Locks: none; the caller holds the payment and the account.
-- Errors: none.
create or replace function api.payment_post(
    p_payment api.payment, p_paid api.payment_event, p_total numeric, p_disputed numeric, p_entries bigint
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_entry record;
begin
    for v_entry in
        with history as (
            select h.at, h.ordinality, h.is_return, h.refunded,
                case when lead(h.at) over w is null then p_total else h.taken end as total,
                h.disputed + p_disputed - last_value(h.disputed) over w as disputed
            from api.payment_history(p_payment, p_paid) with ordinality as h
            window w as (order by h.ordinality rows between current row and unbounded following)
        ), change as (  -- what is due, less what is posted
            select r.reason, least(h.at, clock_timestamp()) as at, h.is_return,
                r.total - lag(r.total, 1, 0) over (partition by r.reason order by h.ordinality) as amount
            from history as h cross join greatest(least(h.disputed, h.total), h.total - h.refunded, 0) as d (total)
            cross join lateral (values ('refund', h.total - d.total), ('chargeback', d.total)) as r (reason, total)
            union all
            select substring(o.reference from 'refund|chargeback'), o.at, false, -o.amount
            from api.payment_entries(p_payment) as o where o.is_own and o.kind <> 'void'
        ), dated as (
            select c.reason, c.at, m.month, bool_or(c.is_return) as is_return, sum(c.amount) as part,
                sum(sum(c.amount)) over (partition by c.reason, m.month) as amount
            from change as c cross join api.period_bin('month', c.at) as m (month) group by c.reason, m.month, c.at
        ), entry as (
            select distinct on (d.reason, d.month) d.* from dated as d where d.part * d.amount > 0
            order by d.reason, d.month, d.part = d.amount desc, d.at desc
        )
        select e.*, row_number() over (order by e.amount, e.at) as place, concat_ws('.',
            p_entries + dense_rank() over (order by e.reason desc),
            nullif(row_number() over (partition by e.reason order by e.at), 1),
            case when e.amount < 0 and not e.is_return then 'netted' end) as name
        from entry as e order by place
    loop
        if v_entry.place = 1 then  -- as in account_take_back, but credit must not see half of a move
            perform api.credit_apply(p_payment.account);
        end if;
        perform billing.account_post(
            format('|%s%s|%s|%s', v_entry.reason, case when v_entry.amount < 0 then '_reversed' end, p_payment.top_up,
                v_entry.name),
            p_payment.account, case when v_entry.amount > 0 then 'refund' else 'top_up' end, -v_entry.amount,
            p_payment.top_up, v_entry.at, null);
    end loop;
    if found then
        perform api.credit_apply(p_payment.account);
    end if;
end $$;
