-- Purpose: an account's charges for usage in [p_start, p_end), from one snapshot. Numbers are decimal text.
-- Locks: none.
-- Errors: none; no row for an unknown account.
create or replace function api.account_statement_v1(p_account text, p_start timestamptz, p_end timestamptz)
returns table (currency text, runs bigint, pending_runs bigint, top_ups numeric, lines jsonb)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_start constant timestamptz := coalesce(p_start, '-infinity');
    v_end constant timestamptz := coalesce(p_end, 'infinity');
begin
    return query
    with charge as (
        select r.run_id, c.*,
            r.state = 'open' or (a.outcome = 'succeeded' and c.quantity <> c.reported) as is_pending
        from billing.reservation as r
        left join api.run as a using (run_id)
        left join lateral (select * from api.run_charges(r.billing_reservation_id, a.reports) offset 0) as c on true
        where r.billing_account_id = p_account
          and coalesce(a.occurred_at, r.admitted_at) >= v_start and coalesce(a.occurred_at, r.admitted_at) < v_end
    ), line as (
        select c.price_book, c.price_book_version, c.unit, c.unit_price::text,
            case when count(c.quantity) = count(*) then sum(c.quantity)::text end as quantity,
            sum(c.amount)::text as amount, sum(c.debt)::text as debt, sum(c.waived)::text as waived
        from charge as c where c.unit is not null
        group by c.price_book, c.price_book_version, c.unit, c.unit_price
    )
    select a.currency, (select count(distinct c.run_id) from charge as c),
        (select count(distinct c.run_id) from charge as c where c.is_pending),
        (select coalesce(sum(d.amount), 0) from billing.deposit as d
         where d.billing_account_id = p_account and d.booked_at >= v_start and d.booked_at < v_end),
        (select coalesce(jsonb_agg(l order by l.price_book, l.price_book_version, l.unit), '[]')
         from line as l where l.quantity is null or l.quantity::numeric > 0)
    from billing.account as a where a.billing_account_id = p_account;
end $$;
