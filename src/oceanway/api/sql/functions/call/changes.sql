-- Purpose: compares a correction with a call's latest usage, unit by unit. `kept` is the quantity that stays in the
--   share, `rise` the quantity added, and `freed` what was paid for the quantity removed. Debt and waived amounts were
--   not paid, so they free nothing. A run that is not finalized will be charged in full, so it counts as paid.
--   What the ledger has above a run's latest report is refunded already, as an advance.
-- Locks: none; the caller holds the account, so the ledger's amounts do not change.
-- Errors: none.
create or replace function api.call_changes(p_call api.call, p_usage jsonb)
returns table (unit text, price numeric, kept numeric, rise numeric, freed numeric, loses_waiver boolean)
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select u.unit, q.price, least(q.share, q.new), greatest(q.new - q.old, 0),
        greatest(q.share * q.price + least(coalesce(o.paid, 0), (q.old - q.share) * q.price) - q.new * q.price, 0),
        q.new < q.old and coalesce(o.waived, 0) > 0
    from api.price_book as b
    cross join jsonb_object_keys(p_usage || (p_call.reports -> -1)) as u (unit)
    cross join lateral (values (
        (b.prices ->> u.unit)::numeric, coalesce((p_call.share ->> u.unit)::numeric, 0),
        coalesce((p_call.reports -> -1 ->> u.unit)::numeric, 0), coalesce((p_usage ->> u.unit)::numeric, 0)
    )) as q (price, share, old, new)
    left join lateral (
        select least(coalesce((a.reports -> -1 ->> u.unit)::numeric, 0) * q.price,
            case when r.state <> 'open' then coalesce(d.settled_amount, 0) end) as paid, d.waived_amount as waived
        from api.run as a
        join billing.reservation as r using (run_id)
        left join billing.dimension_state as d
            on d.billing_reservation_id = r.billing_reservation_id and d.charge_dimension_key = u.unit
        where a.run_id = any (api.call_run_ids(p_call.call_id)) and u.unit = any (a.units)) as o on true
    where b.ordinal = p_call.price_book
$$;
