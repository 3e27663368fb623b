-- Purpose: the parts of a proof that explain its result and are not compared later: the first events without a receipt
-- and awaited revisions, the legacy rows among the quarantined, and each subscription with its start and the gaps that
-- an operator gave up.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_context(p_name text, p_version text, p_inputs jsonb)
returns jsonb
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select jsonb_strip_nulls(jsonb_build_object(
        'unappliedEvents', case when (p_inputs ->> 'eventReceiptAntiJoin')::bigint > 0 then (
            select jsonb_agg(e.event_id) from (
                select s.event_id from seapost.projection_source(p_name, p_version) as s
                join seapost.projection_version as v on v.projection_name = p_name and v.projection_version = p_version
                where not exists (select from seapost.inbox_receipt as i
                                  where i.consumer = v.receipt_key and i.event_id = s.event_id)
                order by 1 limit 10) as e) end,
        'awaitedRevisions', (
            select jsonb_agg(concat_ws('/', g.producer, g.aggregate_kind, g.aggregate_id, g.expected_revision)) from (
                select * from seapost.projection_gap as g
                where g.projection_name = p_name and g.projection_version = p_version and g.resolved_at is null
                order by g.first_seen_at limit 10) as g),
        'legacyRows', nullif(seapost.completeness_legacy_rows(p_name), 0),
        'streams', (
            select jsonb_agg(jsonb_build_object('stream', s.stream,
                'startAt', seapost.archive_moment(nullif(s.start_at, '-infinity')),
                'checkedAt', seapost.archive_moment(s.checked_at),
                'dismissed', (select jsonb_agg(a.subject_ref) from (
                    select a.subject_ref from seapost.audit_record as a
                    where a.action = 'stream.dismiss' and starts_with(a.subject_ref, s.stream || ': ')
                      and a.subject_ref ~ ': [1-9][0-9]* (gaps|late|rejected), case '
                    order by a.occurred_at desc limit 20) as a)) order by s.stream)
            from seapost.stream_subscription as s)))
$$;
