-- Purpose: the period of a limit that contains p_at. Weeks start on Monday.
-- Locks: none.
-- Errors: none.
create or replace function api.limit_period(
    p_limit api.spending_limit, p_at timestamptz, out first_day date, out start_at timestamptz, out end_at timestamptz
)
language plpgsql
set search_path = pg_catalog, pg_temp
set timezone = 'UTC'
as $$
begin
    perform set_config('timezone', p_limit.time_zone, true);  -- as in period_midnight
    first_day := date_trunc(p_limit.period, p_at::timestamp);
    start_at := api.period_midnight(first_day, p_limit.time_zone);
    end_at := api.period_midnight(first_day + ('1 ' || p_limit.period)::interval, p_limit.time_zone);
end $$;
