-- Purpose: a whole run with its bill. It is settled when the ledger reflects its latest usage.
-- Locks: none.
-- Errors: none; no row for an unknown run.
create or replace function api.run_read(p_run text)
returns table (
    id text, account text, price_book text, price_book_version text, units text[], currency text, state text,
    outcome text, usage jsonb, reserved numeric, total numeric, lines jsonb, occurred_at timestamptz,
    expires_at timestamptz, error text
)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    return query
    select a.run_id, a.account, a.price_book, a.price_book_version, a.units, r.currency,
        case when a.outcome is null then 'open'
             when r.state = 'open' or (a.outcome = 'succeeded' and b.differs) then 'pending' else 'settled' end,
        a.outcome, a.reports -> -1, r.reserved_amount, coalesce(k.total, r.settled + r.exposure_open),
        coalesce(case when k.total is null then b.lines else k.lines end, '[]'),
        a.occurred_at, a.expires_at, a.forward_error
    from api.run as a
    join billing.reservation as r using (run_id)
    cross join lateral (
        select bool_or(c.quantity <> c.reported) as differs,
            jsonb_agg(jsonb_build_object('price_book', c.price_book, 'price_book_version', c.price_book_version,
                'unit', c.unit, 'unit_price', c.unit_price::text, 'quantity', c.quantity::text,
                'amount', c.amount::text, 'debt', c.debt::text, 'waived', c.waived::text) order by c.unit)
                filter (where c.quantity > 0) as lines
        from api.run_charges(r.billing_reservation_id, a.reports) as c) as b
    cross join lateral (
        select sum(c.amount + c.debt) as total,
            jsonb_agg(jsonb_build_object('price_book', a.price_book, 'price_book_version', a.price_book_version,
                'unit', c.unit, 'unit_price', c.unit_price::text, 'quantity', c.quantity::text,
                'amount', c.amount::text, 'debt', c.debt::text, 'waived', c.waived::text) order by c.unit collate "C")
                filter (where c.quantity > 0) as lines
        from api.run_accepted(a.run_id) as c) as k
    where a.run_id = p_run;
end $$;
