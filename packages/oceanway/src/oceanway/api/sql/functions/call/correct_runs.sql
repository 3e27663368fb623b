-- Purpose: accepts a call's usage above its share as the charges of its own runs, and reports the decreases to them.
--   call_post reports the increases once the ledger has the decreases, so that it never has old and new debt together.
--   p_remainders are as in call_divide.
-- Locks: none; the caller holds the call, its runs and the account.
-- Errors: none.
create or replace function api.call_correct_runs(p_call api.call, p_usage jsonb, p_share jsonb, p_remainders jsonb)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_prices constant jsonb := (select b.prices from api.price_book as b where b.ordinal = p_call.price_book);
    v_units text[] := array(select jsonb_object_keys(p_usage));
    v_id text;
    v_run api.run;
    v_excess jsonb;
begin
    foreach v_id in array api.call_run_ids(p_call.call_id) loop
        select * into v_run from api.run as a where a.run_id = v_id;
        v_excess := api.call_excess(p_usage, p_share, coalesce(v_run.units, v_units));
        v_units := array(select unnest(v_units) except select unnest(coalesce(v_run.units, v_units)));
        perform api.run_accept(v_id, p_call.account, v_prices, v_excess, false, p_remainders);
        continue when v_run.run_id is null;
        perform api.run_append(v_id, coalesce(
            jsonb_object_agg(u.key, trim_scale(least(u.value::numeric, (v_excess ->> u.key)::numeric))::text), '{}'))
        from jsonb_each_text(v_run.reports -> -1) as u where v_excess ? u.key;
    end loop;
end $$;
