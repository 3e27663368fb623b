-- Purpose: stores the first usage report or a correction of a call or run. Repeating the first report never undoes a
--   correction. A whole run becomes a call if it gains a unit, if a unit rises while another falls or before the ledger
--   has an earlier decrease, if a unit falls while another may have debt, or if run_correct declines.
-- Locks: the call or run; then as call_correct.
-- Errors: OW001 the report contradicts the state of the run; OW003 too many corrections, or a unit that an open run
--   was not admitted with.
create or replace function api.run_report_v1(p_run text, p_usage jsonb, p_is_correction boolean)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_call api.call;
    v_run api.run;
    v_outcome text;
    v_reports jsonb;
    v_count integer;
    v_new_unit text;
    v_rises boolean;
    v_falls boolean;
begin
    select * into v_call from api.call as c where c.call_id = p_run for no key update;
    if not found then
        select * into v_run from api.run as r where r.run_id = p_run for no key update;
        -- The correction that held the run may have made it a call.
        select * into v_call from api.call as c where c.call_id = p_run for no key update;
    end if;
    v_outcome := coalesce(v_call.outcome, v_run.outcome);
    v_reports := coalesce(v_call.reports, api.run_standing(v_run));
    v_count := jsonb_array_length(coalesce(v_call.reports, v_run.reports));
    if v_reports is null then
        raise exception using errcode = 'OW001', message = 'usage: the run is purged and can no longer be corrected';
    elsif p_usage = v_reports -> (case when p_is_correction then -1 else 0 end) then
        perform pg_logical_emit_message(true, 'oceanway', '');  -- a replay waits for synchronous standbys too
        return;
    elsif p_is_correction and exists (
        select from api.record as r where r.record_id = p_run and (r.fingerprint = '' or r.run_id <> p_run)) then
        raise exception using errcode = 'OW001', message = 'usage: the run is undone; correct the one that replaced it';
    elsif v_outcome in ('failed', 'expired') then
        raise exception using errcode = 'OW001',
            message = format('usage: the run has %s; record the usage under %s', v_outcome,
                case v_outcome when 'expired' then 'the same ID with bill_expired=True' else 'a new ID' end);
    elsif p_is_correction and v_count = 0 then
        raise exception using errcode = 'OW001', message = 'usage: the run has no report to correct';
    elsif not p_is_correction and v_count > 0 then
        raise exception using errcode = 'OW001', message = 'usage: differs from the first report; send a correction';
    elsif v_count > 100 then
        raise exception using errcode = 'OW003', message = 'usage: a run can have at most 100 corrections';
    end if;
    if v_call.call_id is null then
        select min(u.unit) filter (where u.unit <> all (v_run.units)), bool_or(q.change > 0), bool_or(q.change < 0)
        into v_new_unit, v_rises, v_falls
        from jsonb_object_keys(p_usage || coalesce(v_reports -> -1, '{}')) as u (unit)
        cross join lateral (values (coalesce((p_usage ->> u.unit)::numeric, 0)
            - coalesce((v_reports -> -1 ->> u.unit)::numeric, 0))) as q (change);
        perform from billing.account as a
        where a.billing_account_id = v_run.account and v_outcome is not null for no key update;
        if v_outcome is not null and (v_new_unit is not null or (v_rises and (v_falls or exists (
            select from api.run_charges(p_run, v_reports) as c where c.quantity > c.reported)))
            or (v_falls and p_usage <> '{}' and api.call_debt(p_run) > 0
                and (select count(*) from jsonb_object_keys(v_reports -> -1)) > 1))
        then
            v_call := api.call_from_run(v_run);
        elsif v_new_unit is not null then
            raise exception using errcode = 'OW003',
                message = format('usage.%s: was not admitted; close the run, then correct it', v_new_unit);
        elsif v_outcome is not null then
            if api.run_correct(v_run, p_usage) then
                return;
            end if;
            v_call := api.call_from_run(v_run);
        else
            perform api.run_append(p_run, p_usage);
            return;
        end if;
    end if;
    update api.call as c
    set reports = c.reports || jsonb_build_array(p_usage), units = case when c.units is not null then array(
        select unnest(c.units) collate "C" union select jsonb_object_keys(p_usage) order by 1) end
    where c.call_id = p_run;
    if v_outcome is not null then
        perform api.call_correct(v_call, p_usage);
    end if;
end $$;
