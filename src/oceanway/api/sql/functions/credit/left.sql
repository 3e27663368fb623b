-- Purpose: what is left of a credit when its account's charges total p_charged.
-- Locks: none.
-- Errors: none.
create or replace function api.credit_left(p_credit api.credit, p_charged numeric)
returns numeric
language sql
immutable
set search_path = pg_catalog, pg_temp
as $$
    select p_credit.amount - coalesce(sum(least(upper(r), p_charged) - lower(r)), 0)
    from unnest(p_credit.pays) as r where lower(r) < p_charged
$$;
