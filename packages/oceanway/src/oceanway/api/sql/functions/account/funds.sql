-- Purpose: the signed sum of each kind of an account's funding entries that are dated before p_end.
-- Locks: none.
-- Errors: none.
create or replace function api.account_funds(p_account text, p_end timestamptz)
returns jsonb
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select coalesce(jsonb_object_agg(k.kind, k.amount::text), '{}')
    from (
        select d.kind, sum(d.amount) as amount from billing.deposit as d
        where d.billing_account_id = p_account and coalesce(d.occurred_at, d.booked_at) < p_end group by d.kind) as k
$$;
