-- Purpose: stores the first usage report, if there is one, closes the call or run, and returns it. The report replaces
--   a call's interim one.
-- Locks: as run_report_v1 and run_end.
-- Errors: as run_report_v1 and run_end.
-- Returns: no row, with nothing changed, if p_attempt is given and p_run is not its call.
create or replace function api.run_close_v3(p_run text, p_outcome text, p_usage jsonb, p_attempt uuid)
returns table (
    id text, account text, price_book text, price_book_version text, units text[], currency text, state text,
    outcome text, usage jsonb, reserved numeric, total numeric, lines jsonb, occurred_at timestamptz,
    expires_at timestamptz, error text, window_run text, tags jsonb
)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_call api.call;
begin
    select * into v_call from api.call as c where c.call_id = p_run for no key update;
    if p_attempt is not null and v_call.attempt_id is distinct from p_attempt then
        return;
    elsif found and v_call.outcome is null and v_call.reports = '[]' and p_usage is not null then
        v_call.reports := jsonb_build_array(p_usage);  -- the usual case writes the row once
        perform api.call_close(v_call, p_outcome);
        return query select * from api.call_read(p_run);
        return;
    end if;
    if p_usage is not null and v_call.is_interim then
        perform api.run_replace_v1(p_run, p_usage, true);
    elsif p_usage is not null then
        perform api.run_report_v1(p_run, p_usage, false);
    end if;
    perform api.run_end(p_run, p_outcome);
    return query select * from api.run_read_v2(array[p_run]);
end $$;
