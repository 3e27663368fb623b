-- Purpose: an account's statement for a period that is closed or is the next to close, from one snapshot. Adjustments
--   are the present charges of earlier periods minus what the previous statement had stated of them. The tenant's first
--   period has none: everything before it is in its opening balance. Amounts are decimal text.
-- Locks: none.
-- Errors: as account_charges.
create or replace function api.period_compute(p_account text, p_period api.period, out document jsonb, out stated jsonb)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_months text[];
    v_starts timestamptz[];
    v_own integer;
    v_previous jsonb;
    v_funds constant jsonb := api.account_funds(p_account, p_period.end_at);
    v_before jsonb;
    v_cost_before numeric;
begin
    select coalesce(array_agg(p.month order by p.month), '{}'), array_agg(p.start_at order by p.month)
    into v_months, v_starts from api.period as p where p.tenant = p_period.tenant and p.month < p_period.month;
    v_own := cardinality(v_months) + 2;
    select s.stated into v_previous from api.statement as s
    where s.account = p_account and s.month = v_months[v_own - 2];
    v_before := case v_months when '{}' then api.account_funds(p_account, p_period.start_at)
        else coalesce(v_previous -> 'funds', '{}') end;
    with charge as (
        select * from api.account_charges(
            p_account, '-infinity'::timestamptz || v_starts || array[p_period.start_at, p_period.end_at])
    )
    select jsonb_build_object('runs', coalesce(o.runs, 0), 'pending_runs', coalesce(o.pending_runs, 0),
            'lines', coalesce(o.lines, '[]')),
        jsonb_build_object('funds', v_funds, 'cost', (select coalesce(sum(c.cost), 0)::text from charge as c),
            'lines', (
                select coalesce(
                    jsonb_agg(l || jsonb_build_object('period', (v_months || p_period.month)[c.part - 1])), '[]')
                from charge as c cross join jsonb_array_elements(c.lines) as l)),
        (select coalesce(sum(c.cost), 0) from charge as c where c.part < v_own)
    into document, stated, v_cost_before
    from (values (v_own)) as w (part) left join charge as o using (part);
    document := document || jsonb_build_object(
        'currency', (select a.currency from billing.account as a where a.billing_account_id = p_account),
        'funds_before', v_before,
        'funds_after', api.account_net_funds(p_account, p_period.start_at, v_before, p_period.end_at));
    if v_months = '{}' then
        document := document || jsonb_build_object('cost_before', v_cost_before::text);
        return;
    end if;
    with change as (
        select l.period, l.price_book, l.price_book_version, l.unit, l.unit_price::text,
            case when count(l.quantity) = count(*) then sum(s.sign * l.quantity)::text end as quantity,
            sum(s.sign * l.amount)::text as amount, sum(s.sign * l.debt)::text as debt,
            sum(s.sign * l.waived)::text as waived
        from (values (1, stated), (-1, v_previous)) as s (sign, totals)
        cross join jsonb_to_recordset(s.totals -> 'lines') as l (period text, price_book text, price_book_version text,
            unit text, unit_price numeric, quantity numeric, amount numeric, debt numeric, waived numeric)
        where l.period is distinct from p_period.month
        group by l.period, l.price_book, l.price_book_version, l.unit, l.unit_price
    )
    select document || jsonb_build_object(
        'cost_before', coalesce(v_previous ->> 'cost', '0'),
        'adjustments', coalesce(jsonb_agg(c order by c.period nulls first, c.price_book collate "C",
            c.price_book_version collate "C", c.unit collate "C"), '[]'))
    into document from change as c
    where (coalesce(c.quantity::numeric, 0), c.amount::numeric, c.debt::numeric, c.waived::numeric) <> (0, 0, 0, 0);
end $$;
