-- Purpose: closes a tenant's next month, or confirms a closed one. period_store_v1 then stores its statements.
-- Locks: the tenant's periods (advisory).
-- Errors: OW001 the month is closed in another time zone, or is not the next; OW003 it is not over, the time zone is
--   unknown, or a bound divides a total of purged calls.
create or replace function api.period_close_v1(p_tenant text, p_prefix text, p_month text, p_time_zone text)
returns api.period
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_period api.period;
    v_next text;
begin
    if p_time_zone is not null and not exists (select from pg_timezone_names as z where z.name = p_time_zone) then
        raise exception using errcode = 'OW003', message = 'time_zone: must be an IANA name, such as Europe/Berlin';
    end if;
    perform pg_advisory_xact_lock(hashtextextended('oceanway period ' || p_tenant, 0));
    v_period := api.period_find(p_tenant, p_month, p_time_zone);
    if v_period.time_zone <> p_time_zone then
        raise exception using errcode = 'OW001', message = 'time_zone: the period is closed in ' || v_period.time_zone;
    elsif v_period.closed_at is not null then
        perform pg_logical_emit_message(true, 'oceanway', '');  -- a replay waits for synchronous standbys too
        return v_period;
    end if;
    v_next := api.period_next(p_tenant);
    if v_next <> p_month then
        raise exception using errcode = 'OW001', message = 'period: the next period to close is ' || v_next;
    elsif v_period.end_at > now() then
        raise exception using errcode = 'OW003', message = 'period: must be over in ' || v_period.time_zone;
    end if;
    perform from api.account_of_tenant(p_prefix) as a
    cross join unnest(array[v_period.start_at, v_period.end_at]) as b (bound)
    join api.usage_total as t on t.account = a.billing_account_id and t.last_at >= b.bound and t.first_at < b.bound;
    if found then
        raise exception using errcode = 'OW003',
            message = 'time_zone: must be UTC, because only daily totals are kept of that time';
    end if;
    v_period.closed_at := clock_timestamp();
    insert into api.period values (v_period.*);
    return v_period;
end $$;
