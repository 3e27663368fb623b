-- Purpose: retains the events and attempts of unfinished redeliveries, which may have been queued after the scan.
-- Returns false if replays have touched too many events to copy them under a lock; the run then scans again.
-- Locks: the caller holds the run's row and the advisory lock "retention hold", which blocks new redeliveries.
-- Errors: SP060 too many redeliveries are unfinished.
create or replace function seapost.retention_keep_redeliveries(p_run seapost.retention_run)
returns boolean
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_open constant uuid[] := array(
        select distinct g.event_id from seapost.delivery_generation as g
        where p_run.source_kind = 'event' and g.outcome is null
          and g.event_id < p_run.border limit seapost.retention_stay_max() + 1);
begin
    if cardinality(v_open) > seapost.retention_stay_max() then
        raise exception using errcode = 'SP060', message = format(
            'cannot purge events: more than %s are being redelivered; try again when they are delivered',
            seapost.retention_stay_max());
    end if;
    if (select count(distinct t.event_id) from seapost.retention_touch as t where t.source_kind = p_run.source_kind)
            > seapost.retention_stay_max() then
        delete from seapost.retention_touch as t where t.source_kind = p_run.source_kind;
        update seapost.retention_run as r set state = 'examining', obligations = '' where r.run_id = p_run.run_id;
        return false;
    end if;
    insert into seapost.retention_stay (source_kind, event_id, reason)
    select p_run.source_kind, u.event_id, 'unfinished' from unnest(v_open) as u (event_id) on conflict do nothing;
    return true;
end $$;
