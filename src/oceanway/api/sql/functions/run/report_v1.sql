-- Purpose: stores the first usage report or a correction. Repeating the first report never undoes a correction.
-- Locks: the run.
-- Errors: OW001 the report contradicts the state of the run; OW003 too many corrections.
create or replace function api.run_report_v1(p_run text, p_usage jsonb, p_is_correction boolean)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_run api.run;
    v_count integer;
begin
    select * into strict v_run from api.run as r where r.run_id = p_run for no key update;
    v_count := jsonb_array_length(v_run.reports);
    if p_usage = v_run.reports -> (case when p_is_correction then -1 else 0 end) then
        perform pg_logical_emit_message(true, 'oceanway', '');  -- a replay waits for synchronous standbys too
        return;
    elsif v_run.outcome in ('failed', 'expired') then
        raise exception using errcode = 'OW001',
            message = format('usage: the run has %s; record the usage under a new ID', v_run.outcome);
    elsif p_is_correction and v_count = 0 then
        raise exception using errcode = 'OW001', message = 'usage: the run has no report to correct';
    elsif not p_is_correction and v_count > 0 then
        raise exception using errcode = 'OW001', message = 'usage: differs from the first report; send a correction';
    elsif v_count > 100 then
        raise exception using errcode = 'OW003', message = 'usage: a run can have at most 100 corrections';
    end if;
    update api.run as r
    set reports = r.reports || jsonb_build_array(p_usage), revision = r.revision + 1,
        forward_at = coalesce(r.forward_at, now())
    where r.run_id = p_run;
end $$;
