-- Purpose: adds the change of a call to the totals of its limits. Totals are kept for the periods that an admission can
--   still be in, which may have begun just before midnight.
-- Locks: none; the caller holds the account.
-- Errors: none.
create or replace function api.limit_count(
    p_account text, p_tags jsonb, p_occurred_at timestamptz, p_calls integer, p_spent numeric, p_held numeric
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_limit api.spending_limit;
    v_period record;
    v_calls bigint;
begin
    for v_limit in select * from api.limit_matching(p_account, p_tags) loop
        v_period := api.limit_period(v_limit, p_occurred_at);
        continue when v_period.end_at < now() - interval '1 hour';
        insert into api.limit_total as t (limit_id, first_day, value, calls, spent, held)
        values (v_limit.limit_id, v_period.first_day, p_tags ->> v_limit.tag, p_calls, p_spent, p_held)
        on conflict (limit_id, first_day, value) do update
        set calls = t.calls + p_calls, spent = t.spent + p_spent, held = t.held + p_held
        returning t.calls into v_calls;
        if p_calls = 1 and v_calls = 1 then
            v_period := api.limit_period(v_limit, now() - interval '1 day');
            delete from api.limit_total as t where t.limit_id = v_limit.limit_id and t.first_day < v_period.first_day;
        end if;
    end loop;
end $$;
