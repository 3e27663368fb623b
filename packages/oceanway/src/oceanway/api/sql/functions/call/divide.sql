-- Purpose: divides p_funds among the units of a corrected call: first to those that rise, then to those with debt.
--   Rising units that the call's own run lacks come first, as their debt needs another run. Returns the new share, and
--   by unit the amounts that are too small to buy a quantity's last decimal place. The call's own runs keep those.
-- Locks: as call_unit_changes.
-- Errors: none.
create or replace function api.call_divide(
    p_call api.call, p_usage jsonb, p_funds numeric, out share jsonb, out remainders jsonb, out grows boolean
)
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select coalesce(jsonb_object_agg(c.unit, trim_scale(c.kept + q.added)::text)
            filter (where c.kept + q.added > 0), '{}'),
        coalesce(jsonb_object_agg(c.unit, m.paid - q.added * c.price), '{}'), coalesce(bool_or(q.added > 0), false)
    from (
        select k.*,
            p_funds + k.rise * k.price
                - sum(k.rise * k.price) over (order by k.unit <> all (a.units) desc, k.unit collate "C") as for_rise,
            p_funds + k.owed - sum(k.rise * k.price) over ()
                - sum(k.owed) over (order by k.unit collate "C") as for_debt
        from api.call_unit_changes(p_call, p_usage) as k left join api.run as a on a.run_id = p_call.call_id) as c
    cross join lateral (values (
        least(c.rise * c.price, greatest(c.for_rise, 0)) + least(c.owed, greatest(c.for_debt, 0)))) as m (paid)
    cross join lateral (values (
        case when c.price = 0 then c.rise else div(m.paid * 1000000000, c.price) * 0.000000001 end)) as q (added)
$$;
