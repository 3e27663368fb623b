-- Purpose: why a finished event is not deleted yet, although it could be purged to an archive: a running replay or
-- reconcile has yet to reach it (job), its consumer has lost receipts (reconcile), it has no route and is not due
-- (scheduled), or it was delivered within a day, so a restored consumer may need it (recent). Otherwise not_deleted.
-- It has no settings, so that the planner inlines it.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_deletion_stay(
    p_event_id uuid, p_event_type text, p_kind text, p_moment timestamptz
)
returns table (reason text)
language sql
stable
as $$
    select case
        when exists (select from seapost.redelivery_job as j where j.state = 'running') and exists (
            select from seapost.redelivery_job as j
            where j.state = 'running' and j.kind in ('replay', 'reconcile') and p_event_id > j.last_event_id
              and coalesce(j.selection -> 'eventIds' ? p_event_id::text, true)
              and seapost.outbox_is_named(j.selection -> 'eventTypes', p_event_type, p_kind)
              and seapost.retention_moment(p_event_id) between coalesce((j.selection ->> 'since')::timestamptz, 'epoch')
                  and least((j.selection ->> 'until')::timestamptz, j.as_of) offset 0) then 'job'
        when exists (select from seapost.destination_setting as t where t.receipts_lost_at is not null) and exists (
            select from seapost.destination_setting as t
            where t.receipts_lost_at is not null and exists (
                select from seapost.delivery as d where d.event_id = p_event_id and d.destination = t.destination
                union all select from seapost.delivery_generation as g
                where g.event_id = p_event_id and g.destination = t.destination offset 0) offset 0) then 'reconcile'
        when exists (select from seapost.kept_delay as y
                     where y.event_id = p_event_id and not y.is_retired and y.not_before > p_moment offset 0)
            then 'scheduled'
        when exists (select from seapost.delivery_attempt_finish as f
                     where f.event_id = p_event_id and f.outcome = 1 and f.finished_at > p_moment - interval '24 hours'
                     offset 0) then 'recent'
        else 'not_deleted' end
$$;
