-- Purpose: closes a run, or confirms its outcome.
-- Locks: the run.
-- Errors: OW001 the run has another outcome; OW003 a successful run without usage.
create or replace function api.run_close_v1(p_run text, p_outcome text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_run api.run;
begin
    select * into strict v_run from api.run as r where r.run_id = p_run for no key update;
    if v_run.outcome = p_outcome or (v_run.outcome = 'expired' and p_outcome = 'failed') then
        perform pg_logical_emit_message(true, 'oceanway', '');  -- a replay waits for synchronous standbys too
        return;
    elsif v_run.outcome is not null then
        raise exception using errcode = 'OW001', message = format('outcome: the run has already %s', v_run.outcome);
    elsif p_outcome = 'succeeded' and v_run.reports = '[]' then
        raise exception using errcode = 'OW003', message = 'usage: required to close a run as succeeded';
    end if;
    update api.run as r set outcome = p_outcome, closed_at = now(), revision = r.revision + 1, forward_at = now()
    where r.run_id = p_run;
end $$;
