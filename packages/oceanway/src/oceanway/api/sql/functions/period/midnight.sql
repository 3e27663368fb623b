-- Purpose: the first instant of a day in an IANA time zone. `at time zone` would read a name such as CET as an
--   abbreviation without summer time, and would choose the second midnight when clocks go back to it.
-- Locks: none.
-- Errors: 22023 an unknown time zone.
create or replace function api.period_midnight(p_day timestamp, p_time_zone text)
returns timestamptz
language plpgsql
set search_path = pg_catalog, pg_temp
set timezone = 'UTC'
as $$
begin
    perform set_config('timezone', p_time_zone, true);  -- the SET clause restores it
    return least(p_day::timestamptz, (p_day - interval '1 second')::timestamptz + interval '1 second');
end $$;
