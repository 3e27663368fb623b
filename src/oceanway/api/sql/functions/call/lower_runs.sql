-- Purpose: reports the decreases of a correction to a call's own runs, and advances their refunds. call_post reports
--   the increases once the ledger has the decreases, so that old and new debt are never open together.
-- Locks: none; the caller holds the call, its runs and the account.
-- Errors: none.
create or replace function api.call_lower_runs(p_call api.call, p_usage jsonb, p_share jsonb)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_run api.run;
    v_lowered record;
begin
    for v_run in select * from api.run as a where a.run_id = any (api.call_run_ids(p_call.call_id)) loop
        select coalesce(jsonb_object_agg(u.unit, trim_scale(q.quantity)::text) filter (where q.quantity > 0), '{}')
                as usage,
            -- An open reservation has no dimension states, and will be charged in full.
            coalesce(sum(least(d.settled_amount, q.quantity * (b.prices ->> u.unit)::numeric)), 0) as paid
        into v_lowered
        from jsonb_each_text(api.call_excess(p_usage, p_share, v_run.units)) as u (unit, excess)
        cross join lateral (values (
            least(u.excess::numeric, coalesce((v_run.reports -> -1 ->> u.unit)::numeric, 0)))) as q (quantity)
        join api.price_book as b on b.ordinal = p_call.price_book
        join billing.reservation as r on r.run_id = v_run.run_id
        left join billing.dimension_state as d
            on d.billing_reservation_id = r.billing_reservation_id and d.charge_dimension_key = u.unit;
        if v_lowered.usage <> v_run.reports -> -1 then
            perform api.run_append(v_run.run_id, v_lowered.usage);
            perform billing.advance_set(v_run.run_id, v_lowered.paid);
        end if;
    end loop;
end $$;
