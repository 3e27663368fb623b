-- Purpose: a tenant's month as it was closed, or else as it would be, with `closed_at` null. An open month starts where
--   its predecessor was closed. p_time_zone defaults to that of the last closed month, and then to UTC.
-- Locks: none.
-- Errors: none.
create or replace function api.period_find(p_tenant text, p_month text, p_time_zone text)
returns api.period
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_first_day constant timestamp := to_date(p_month, 'YYYY-MM');
    v_period api.period;
    v_last api.period;
begin
    select * into v_period from api.period as p where p.tenant = p_tenant and p.month = p_month;
    if found then
        return v_period;
    end if;
    select * into v_last from api.period as p where p.tenant = p_tenant order by p.month desc limit 1;
    v_period.tenant := p_tenant;
    v_period.month := p_month;
    v_period.time_zone := coalesce(p_time_zone, v_last.time_zone, 'UTC');
    v_period.start_at := case when v_last.month = to_char(v_first_day - interval '1 month', 'YYYY-MM')
        then v_last.end_at else api.period_midnight(v_first_day, v_period.time_zone) end;
    v_period.end_at := api.period_midnight(v_first_day + interval '1 month', v_period.time_zone);
    return v_period;
end $$;
