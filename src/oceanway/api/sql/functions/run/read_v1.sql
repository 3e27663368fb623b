-- Purpose: run_read_v2 without the window and the tags.
-- Locks: none.
-- Errors: none; unknown runs are left out.
create or replace function api.run_read_v1(p_runs text[])
returns table (
    id text, account text, price_book text, price_book_version text, units text[], currency text, state text,
    outcome text, usage jsonb, reserved numeric, total numeric, lines jsonb, occurred_at timestamptz,
    expires_at timestamptz, error text
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select r.id, r.account, r.price_book, r.price_book_version, r.units, r.currency, r.state, r.outcome, r.usage,
        r.reserved, r.total, r.lines, r.occurred_at, r.expires_at, r.error
    from api.run_read_v2(p_runs) as r
$$;
