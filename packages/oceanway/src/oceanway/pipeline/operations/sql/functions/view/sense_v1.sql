-- Purpose: checks the consistency of one projection version, in the snapshot of a completeness proof (ORD-05). The
--   events with a receipt must be exactly those in the timeline plus the pending wallet events; each dimension must
--   equal the sum of its revisions; each late case must have the state that its events imply.
-- Locks: none.
-- Errors: none.
-- Returns: whether all checks passed, and a digest of the rows examined.
create or replace function operations.view_sense_v1(p_version text)
returns table (passed boolean, digest text)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    with told as (
        select t.event_id, encode(t.envelope_sha256, 'hex') as sha256 from operations.timeline_entry as t
        where t.projection_version = p_version
        union all
        select p.event_id, encode(sha256(p.envelope), 'hex') from operations.pending_unlinked_reservations as p
        where p.projection_version = p_version
    ), applied as (
        select i.event_id, i.event_envelope_sha256 as sha256 from seapost.inbox_receipts as i
        where i.consumer = 'operations_projector@operations@' || p_version
    ), steps as (
        select r.settlement_dimension_id, count(*) as number, sum((t.detail ->> 'ledgerDelta')::numeric) as adjusted,
            sum((t.detail ->> 'waivedDelta')::numeric) as waived
        from operations.dimension_revision as r
        join operations.timeline_entry as t on t.event_id = r.event_id and t.projection_version = r.projection_version
        where r.projection_version = p_version
        group by r.settlement_dimension_id
    ), wrong as (
        select count(*) as number from told as t full join applied as a on a.event_id = t.event_id
        where t.sha256 is distinct from a.sha256
        union all
        select count(*) from operations.settlement_dimension as d
        left join steps as s on s.settlement_dimension_id = d.settlement_dimension_id
        where d.projection_version = p_version
          and (d.state_revision, d.adjusted_amount, d.waived_amount)
              is distinct from (coalesce(s.number, 0), coalesce(s.adjusted, 0), coalesce(s.waived, 0))
        union all
        select count(*) from operations.late_case as c
        where c.projection_version = p_version
          and c.state <> operations.late_state(c.request_event_id, c.resolution_event_id, c.effect_event_id)
    ), looked_at as (
        select hashtextextended(concat_ws('|', t.event_id, t.sha256), 1) as hash from told as t
        union all
        select hashtextextended(concat_ws('|', d.settlement_dimension_id, d.operation_id,
            trim_scale(d.finalized_amount),
            trim_scale(d.adjusted_amount), trim_scale(d.waived_amount), trim_scale(d.exposure_amount),
            d.exposure_state), 2)
        from operations.settlement_dimension as d where d.projection_version = p_version
        union all
        select hashtextextended(concat_ws('|', c.case_ref, c.state), 3) from operations.late_case as c
        where c.projection_version = p_version
        union all
        select hashtextextended(concat_ws('|', c.case_ref, c.state), 4) from operations.finalization_case as c
        where c.projection_version = p_version
    )
    select (select sum(w.number) = 0 from wrong as w),
        (select encode(sha256(convert_to(concat_ws('|', count(*), sum(l.hash::numeric)), 'UTF8')), 'hex')
            from looked_at as l)
$$;
