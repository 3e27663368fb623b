-- Purpose: acts on the preview of a new reconcile job. Missing receipts suspend an ordered destination, because batches
-- follow event IDs and not revisions. Receipts for unknown events raise the revision floor. They name no key or
-- revision, so the floor allows 1,000 lost revisions for each, above the highest counter.
-- Locks: the advisory lock "destination", exclusive; the destination_setting and revision_floor rows.
-- Errors: those of reconcile_require_v1.
create or replace function seapost.reconcile_begin(p_job seapost.redelivery_job)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_destination constant text := p_job.selection ->> 'destination';
    v_last constant uuid := p_job.preview ->> 'lastUnknownEventId';
    v_step constant bigint := 1000 * (p_job.preview #>> '{problems,unknown_receipt,count}')::bigint;
    v_floor bigint;
begin
    if (p_job.preview ->> 'total')::bigint > 0 and exists (
            select from seapost.destination_setting as s where s.destination = v_destination and s.ordered) then
        perform seapost.reconcile_require_v1(v_destination, 'infinity', p_job.started_by);
    end if;
    if v_last is null then
        return;
    end if;
    perform pg_advisory_xact_lock(seapost.destination_lock_key(v_destination));
    insert into seapost.destination_setting as s (destination, fair_lanes, lanes_claimed, changed_at,
        last_unknown_event_id)
    values (v_destination, 1, 1, seapost.clock_now(), v_last)
    on conflict (destination) do update set last_unknown_event_id = v_last
    where (s.last_unknown_event_id >= v_last) is not true;
    if found then
        insert into seapost.revision_floor as f (revision) select coalesce(max(c.revision), 0) + v_step
        from seapost.aggregate_counter as c
        on conflict (only_row) do update set revision = greatest(excluded.revision, f.revision + v_step)
        returning f.revision into v_floor;
        perform seapost.audit_append(p_job.started_by, 'redelivery.raise_revisions',
            format('%s: above %s', p_job.job_id, v_floor), null);
    end if;
end $$;
