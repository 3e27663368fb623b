-- Purpose: closes a call or run, or confirms its outcome. An attempt that fails after its call has expired was not
--   served, so the review of that expiry ends.
-- Locks: the call or run; then as call_close or run_charge.
-- Errors: OW001 the run has another outcome, is purged, or would expire with usage; OW003 a successful run without
--   usage.
create or replace function api.run_end(p_run text, p_outcome text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_call api.call;
    v_outcome text;
    v_reports jsonb;
    v_account text;
begin
    select * into v_call from api.call as c where c.call_id = p_run for no key update;
    if found then
        v_outcome := v_call.outcome;
        v_reports := v_call.reports;
    else
        select r.outcome, r.reports into v_outcome, v_reports from api.run as r
        where r.run_id = p_run for no key update;
    end if;
    if v_reports is null then
        raise exception using errcode = 'OW001', message = 'outcome: the run is already closed and purged';
    elsif v_outcome = p_outcome or (v_outcome = 'expired' and p_outcome = 'failed') then
        delete from api.review as v
        where p_outcome = 'failed' and v_call.attempt_id is not null and v.call_id = p_run and v.cause = 'expired'
          and v.run_id is null and v.held = 0;
        perform pg_logical_emit_message(true, 'oceanway', '');  -- a replay waits for synchronous standbys too
    elsif v_outcome is not null then
        raise exception using errcode = 'OW001', message = format('outcome: the run has already %s', v_outcome);
    elsif p_outcome = 'succeeded' and v_reports = '[]' then
        raise exception using errcode = 'OW003', message = 'usage: required to close a run as succeeded';
    elsif p_outcome = 'expired' and v_reports <> '[]' then
        raise exception using errcode = 'OW001', message = 'outcome: a run with a report cannot expire';
    elsif v_call.call_id is not null then
        perform api.call_close(v_call, p_outcome);
    else
        update api.run as r set outcome = p_outcome, closed_at = now(), revision = r.revision + 1, forward_at = now()
        where r.run_id = p_run returning r.account into v_account;
        if p_outcome = 'succeeded' then
            perform api.run_charge(p_run, v_account);
        end if;
    end if;
end $$;
