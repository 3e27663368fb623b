-- Purpose: derives the completeness and integrity results from a proof's inputs (ORD-05, ORD-13). It reports a gap if a
-- revision is missing, an event is quarantined or unsupported, a stream is overdue or an archive is unread.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_judged(p_inputs jsonb, out completeness text, out integrity text)
language plpgsql
immutable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_has_gap constant boolean := (p_inputs ->> 'openGaps')::bigint + (p_inputs ->> 'affectingQuarantine')::bigint
        + (p_inputs ->> 'unsupportedSchema')::bigint > 0 or p_inputs ?| '{overdueInStreams,unreadArchives}';
    v_is_intact constant boolean := p_inputs #>> '{semanticCheck,state}' = 'passed'
        and coalesce((p_inputs ->> 'rehashed')::bigint, 0) = 0
        and p_inputs ->> 'declaration' = 'as_registered' and p_inputs #>> '{aggregates,state}' = 'consistent'
        and not p_inputs -> 'viewTables' @> '[{"state": "altered"}]'
        and 'altered' not in (p_inputs #>> '{receipts,state}', p_inputs #>> '{sources,1,state}',
            p_inputs #>> '{observationReceipts,state}');
begin
    integrity := case when v_is_intact and not v_has_gap then 'passed' else 'failed' end;
    completeness := case
        when v_has_gap then 'partial_source_gap'
        when v_is_intact and not p_inputs ? 'underWayInStreams'
             and not p_inputs @> '{"producers": [{"isCovered": false}]}'
             and (p_inputs ->> 'unfinishedMandatoryDeliveries')::bigint + (p_inputs ->> 'eventReceiptAntiJoin')::bigint
                 + (p_inputs ->> 'observationReceiptAntiJoin')::bigint = 0
             and p_inputs #> '{sources,0,setDigest}' = p_inputs #> '{receipts,setDigest}'
             and p_inputs #> '{sources,1,setDigest}' = p_inputs #> '{observationReceipts,setDigest}'
            then 'complete_for_supported_scope'
        else 'unknown' end;
end $$;
