-- Purpose: stores the first usage report or a correction of a call or run. Repeating the first report never undoes a
--   correction.
-- Locks: the call or run; then as call_correct.
-- Errors: OW001 the report contradicts the state of the run; OW003 too many corrections.
create or replace function api.run_report_v1(p_run text, p_usage jsonb, p_is_correction boolean)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_call api.call;
    v_outcome text;
    v_reports jsonb;
    v_count integer;
begin
    select * into v_call from api.call as c where c.call_id = p_run for no key update;
    if found then
        v_outcome := v_call.outcome;
        v_reports := v_call.reports;
    else
        select r.outcome, r.reports into v_outcome, v_reports from api.run as r
        where r.run_id = p_run for no key update;
    end if;
    v_count := jsonb_array_length(v_reports);
    if v_reports is null then
        raise exception using errcode = 'OW001', message = 'usage: the run is purged and can no longer be corrected';
    elsif p_usage = v_reports -> (case when p_is_correction then -1 else 0 end) then
        perform pg_logical_emit_message(true, 'oceanway', '');  -- a replay waits for synchronous standbys too
        return;
    elsif v_outcome in ('failed', 'expired') then
        raise exception using errcode = 'OW001',
            message = format('usage: the run has %s; record the usage under a new ID', v_outcome);
    elsif p_is_correction and v_count = 0 then
        raise exception using errcode = 'OW001', message = 'usage: the run has no report to correct';
    elsif not p_is_correction and v_count > 0 then
        raise exception using errcode = 'OW001', message = 'usage: differs from the first report; send a correction';
    elsif v_count > 100 then
        raise exception using errcode = 'OW003', message = 'usage: a run can have at most 100 corrections';
    end if;
    if v_call.call_id is null then
        perform api.run_append(p_run, p_usage);
        return;
    end if;
    update api.call as c set reports = c.reports || jsonb_build_array(p_usage) where c.call_id = p_run;
    if v_outcome is not null then
        perform api.call_correct(v_call, p_usage);
    end if;
end $$;
