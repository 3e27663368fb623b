-- Purpose: scans the next events of a retention run and records those that must be retained. Returns examining,
-- examined or refused; retention_leave_v1 reports the reason for a refusal. Progress survives a crash. A new legal hold
-- or projection restarts the scan (F68). Late acknowledgements are copied, so that the horizons can follow them after
-- the purge.
-- Locks: the retention run's row.
-- Errors: SP013 invalid argument.
create or replace function seapost.retention_examine_v1(p_run_id int, p_limit int)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_run seapost.retention_run;
    v_obligations constant text := seapost.retention_obligations();
    v_page record;
    v_counts jsonb;
begin
    if p_limit is null or p_limit not between 1 and 1000000 then
        raise exception using errcode = 'SP013', message = 'p_limit must be 1 to 1000000';
    end if;
    select r.* into v_run from seapost.retention_run as r where r.run_id = p_run_id for update;
    if v_run.state is distinct from 'examining' then
        return v_run.state;
    end if;
    if v_run.obligations <> v_obligations then
        delete from seapost.retention_stay as s where s.source_kind = v_run.source_kind;
        v_run.obligations := v_obligations;
        v_run.last_event_id := '00000000-0000-0000-0000-000000000000';
        v_run.examined_count := 0;
        v_run.stay_counts := '{}';
        v_run.manifest_digests := '{}';
    end if;
    select * into v_page from seapost.retention_page_end(v_run.source_kind, v_run.last_event_id, v_run.border, p_limit);
    with found as materialized (
        select s.* from seapost.retention_stays(v_run.source_kind, v_run.last_event_id, v_page.last_event_id,
            (select v_run.started_at - make_interval(days => t.keep_days) from seapost.retention_setting as t)) as s),
    noted as (
        insert into seapost.retention_stay (source_kind, event_id, reason)
        select v_run.source_kind, f.event_id, f.reason from found as f
        limit greatest(0, seapost.retention_stay_max() - (
            select count(*) from seapost.retention_stay as s where s.source_kind = v_run.source_kind))
        on conflict do nothing)
    select coalesce(jsonb_object_agg(c.reason, c.n), '{}') into v_counts
    from (select f.reason, count(*) as n from found as f group by f.reason) as c;
    if v_run.source_kind = 'event' then
        insert into seapost.late_delivery (event_id, delivered_at, member_id)
        select * from seapost.retention_late(v_run.last_event_id, v_page.last_event_id) on conflict do nothing;
    end if;
    v_run.stay_counts := seapost.retention_add_counts(v_run.stay_counts, v_counts);
    v_run.examined_count := v_run.examined_count + v_page.event_count;
    v_run.manifest_digests := seapost.retention_page_archives(v_run.manifest_digests, v_run.source_kind,
        v_run.last_event_id, v_page.last_event_id);
    if v_page.event_count < p_limit then
        v_run.refusal := seapost.retention_refusal_v1(  -- after deletion, it is normal that all the rest must stay
            (select v_run.examined_count from seapost.retention_setting as t where not t.deletes), v_run.stay_counts);
        v_run.state := case when v_run.refusal is null then 'examined' else 'refused' end;
        v_run.ended_at := case when v_run.refusal is not null then seapost.clock_now() end;
    end if;
    update seapost.retention_run as r
    set obligations = v_run.obligations, last_event_id = coalesce(v_page.last_event_id, v_run.last_event_id),
        examined_count = v_run.examined_count, stay_counts = v_run.stay_counts, refusal = v_run.refusal,
        state = v_run.state, ended_at = v_run.ended_at, manifest_digests = v_run.manifest_digests
    where r.run_id = p_run_id;
    return v_run.state;
end $$;
