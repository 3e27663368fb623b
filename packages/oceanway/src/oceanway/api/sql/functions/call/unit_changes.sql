-- Purpose: compares a correction with a call's latest usage, unit by unit. `kept` is the quantity that stays in the
--   share, `rise` the quantity added, `freed` what was paid for the quantity removed, and `owed` the debt that the unit
--   keeps. Debt and waived amounts were not paid, so they free nothing.
-- Locks: none; the caller holds the account, and has called run_adopt.
-- Errors: none.
create or replace function api.call_unit_changes(p_call api.call, p_usage jsonb)
returns table (
    unit text, price numeric, kept numeric, rise numeric, freed numeric, owed numeric, loses_waiver boolean
)
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select u.unit, q.price, least(q.share, q.new), greatest(q.new - q.old, 0),
        greatest(q.share * q.price + least(coalesce(o.paid, 0), (q.old - q.share) * q.price) - q.new * q.price, 0),
        greatest((least(q.old, q.new) - q.share) * q.price - coalesce(o.paid + o.waived, 0), 0),
        q.new < q.old and coalesce(o.waived, 0) > 0
    from api.price_book as b
    cross join jsonb_object_keys(p_usage || (p_call.reports -> -1)) as u (unit)
    cross join lateral (values (
        (b.prices ->> u.unit)::numeric, coalesce((p_call.share ->> u.unit)::numeric, 0),
        coalesce((p_call.reports -> -1 ->> u.unit)::numeric, 0), coalesce((p_usage ->> u.unit)::numeric, 0)
    )) as q (price, share, old, new)
    left join billing.accepted_charge as o
        on o.billing_reservation_id = any (api.call_run_ids(p_call.call_id)) and o.charge_dimension_key = u.unit
    where b.ordinal = p_call.price_book
$$;
