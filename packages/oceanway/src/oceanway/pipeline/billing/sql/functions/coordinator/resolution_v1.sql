-- Purpose: applies the resolution of the fence's current case (TX-23, FIN-10): sets the resolution watermark and
--   schedules the next generation with all watermarks received since. This ends the fence's reconciliation.
-- Locks: the fence, which the caller has locked.
-- Errors: OW002 the fence has changed or has a different current case; OW003 as `finalization_fence_schedule_v1`; OW004
--   no such resolution was applied.
create or replace function billing.coordinator_resolution_v1(p_expected_revision bigint, p_trigger bytea, p_work bytea)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_trigger constant jsonb := convert_from(p_trigger, 'UTF8')::jsonb;
    v_mark constant jsonb := v_trigger -> 'resolutionWatermark';
    v_fact constant text := 'finalizationReconciliationResolutionApplied';
begin
    perform from billing.resolution_applied as r
    where r.finalization_reconciliation_resolution_applied_ref = v_mark ->> (v_fact || 'Ref')
      and r.digest = v_mark ->> (v_fact || 'Digest') and r.reconciliation_case_ref = v_mark ->> 'reconciliationCaseRef'
      and r.reconciliation_generation = (v_mark ->> 'reconciliationGeneration')::bigint;
    if not found then
        raise exception using errcode = 'OW004', message = 'the resolution has not been applied';
    end if;
    update billing.finalization_fence as f set resolution_watermark = v_mark
    where f.billing_finalization_fence_id = v_trigger ->> 'billingFinalizationFenceId'
      and f.state = 'reconciliation_required'
      and f.reconciliation_generation = (v_mark ->> 'reconciliationGeneration')::bigint;
    if not found then
        raise exception using errcode = 'OW002', message = 'this is not the current case of the fence';
    end if;
    perform billing.finalization_fence_schedule_v1(p_expected_revision, p_trigger, p_work, null);
end $$;
