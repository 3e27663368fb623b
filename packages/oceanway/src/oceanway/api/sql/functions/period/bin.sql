-- Purpose: a key for grouping times by UTC `day` or `month`, such that no group spans two months of any time zone.
--   Every time zone's month ends on a quarter hour within 14 hours of UTC's.
-- Locks: none.
-- Errors: none.
create or replace function api.period_bin(p_unit text, p_at timestamptz)
returns timestamptz
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select case date_trunc('month', p_at - interval '14 hours', 'UTC')
        when date_trunc('month', p_at + interval '14 hours', 'UTC')
        then date_trunc(p_unit, p_at, 'UTC') + interval '1 second'  -- unlike any quarter hour
        else date_bin('15 minutes', p_at, 'epoch') end
$$;
