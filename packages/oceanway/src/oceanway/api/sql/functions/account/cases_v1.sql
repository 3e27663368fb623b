-- Purpose: a page of the open cases of a tenant, whose names start with p_prefix. An amount is without what has
--   been paid ahead of the ledger.
-- Locks: none.
-- Errors: none.
create or replace function api.account_cases_v1(p_prefix text, p_offset integer, p_limit integer)
returns table (id text, kind text, account text, run text, currency text, amount numeric)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select c.id, c.kind, r.billing_account_id, coalesce(api.run_call_id(a.run_id), r.run_id), r.currency,
        coalesce(c.amount, r.reserved_amount)
    from (
        select d.exposure_case_ref, 'uncovered_charge', d.billing_reservation_id,
            greatest(d.exposure_amount - greatest(billing.advance_paid(d), 0), 0)
        from billing.dimension_state as d where d.exposure_state = 'open'
        union all
        select n.reconciliation_case_ref, 'conflict', f.billing_reservation_id, null
        from billing.reconciliation as n
        join billing.finalization_fence as f using (billing_finalization_fence_id, reconciliation_generation)
        where f.state = 'reconciliation_required'
    ) as c (id, kind, billing_reservation_id, amount)
    join billing.reservation as r using (billing_reservation_id)
    left join api.run as a using (run_id)
    where coalesce(substring(r.billing_account_id from '^ow[.]api/[^|]+[|]'), '') = p_prefix
    order by r.admitted_at, c.id offset p_offset limit p_limit
$$;
