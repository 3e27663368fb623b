-- Purpose: stores a report that replaces the earlier ones of an open call or run. A call keeps only this one. A whole
--   run may have forwarded the others, so it gains a correction. The report that closes it (p_is_final) always fits,
--   and does not undo a correction by repeating a first report that was no interim one. Once closed, as run_report_v1
--   for a first report, except that the final report corrects an interim one that the expiry has billed.
-- Locks: the call or run.
-- Errors: as run_report_v1.
create or replace function api.run_replace_v1(p_run text, p_usage jsonb, p_is_final boolean)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_call api.call;
    v_run api.run;
    v_reports jsonb;
begin
    select * into v_call from api.call as c where c.call_id = p_run for no key update;
    if not found then
        select * into v_run from api.run as r where r.run_id = p_run for no key update;
    end if;
    v_reports := coalesce(v_call.reports, api.run_standing(v_run));
    if p_is_final and coalesce(v_call.is_interim, v_run.is_interim)
        and coalesce(v_call.closed_at >= v_call.expires_at, v_run.closed_at >= v_run.expires_at)
    then
        perform api.run_report_v1(p_run, p_usage, true);
        update api.call as c set is_interim = false where c.call_id = p_run;
        update api.run as r set is_interim = false where r.run_id = p_run;
    elsif v_reports is null or coalesce(v_call.outcome, v_run.outcome) is not null then
        perform api.run_report_v1(p_run, p_usage, coalesce(p_usage = v_reports -> -1, false));
    elsif p_is_final and p_usage = v_reports -> 0 and not coalesce(v_call.is_interim, v_run.is_interim) then
        perform api.run_report_v1(p_run, p_usage, false);
    elsif v_call.call_id is not null then
        update api.call as c set reports = jsonb_build_array(p_usage), is_interim = not p_is_final
        where c.call_id = p_run;
    else
        if p_is_final and v_reports <> '[]' then
            perform api.run_append(p_run, p_usage);
        else
            perform api.run_report_v1(p_run, p_usage, v_reports <> '[]');
        end if;
        update api.run as r set replaced = jsonb_array_length(r.reports) - 1, is_interim = not p_is_final
        where r.run_id = p_run;
    end if;
end $$;
