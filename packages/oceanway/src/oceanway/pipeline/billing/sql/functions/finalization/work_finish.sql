-- Purpose: finishes a work item that must wait for the closure event or a settlement input (TX-24, FIN-03, AMB-34).
--   Writes only the finish record and the fence's state; the missing event will schedule the next generation.
--   Idempotent.
-- Locks: the fence.
-- Errors: OW002 the lease, the work item or the revision is no longer current; OW003 another outcome, or one that the
--   trigger contradicts.
-- Returns: the stored finish record.
create or replace function billing.finalization_work_finish(
    p_finish bytea, p_fencing_token bigint, p_expected_revision bigint
)
returns bytea
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_finish constant jsonb := convert_from(p_finish, 'UTF8')::jsonb;
    v_work_ref constant text := v_finish ->> 'billingFinalizationWorkRef';
    v_outcome constant text := v_finish #>> '{outcome,state}';
    v_fence billing.finalization_fence;
    v_first bytea;
begin
    select w.document into v_first from billing.finalization_work_finish as w
    where w.billing_finalization_work_ref = v_work_ref
      and w.digest = v_finish ->> 'billingFinalizationWorkAttemptFinishedDigest';
    if found then
        return v_first;
    end if;
    v_fence := billing.finalization_hold(v_work_ref, p_fencing_token, p_expected_revision);
    if not coalesce(v_outcome = case v_fence.closure_watermark ->> 'state' when 'none' then 'closure_event_not_applied'
                                     else 'settlement_input_not_applied' end, false) then
        raise exception using errcode = 'OW003', message = 'the outcome must match the closure watermark';
    end if;
    perform billing.finalization_finish_write(p_finish);
    update billing.finalization_fence as f
    set state = case v_outcome when 'closure_event_not_applied' then 'waiting_for_closure'
                               else 'waiting_for_settlement_input' end,
        active_work_ref = null, lease_owner = null, fencing_token = null, lease_expires_at = null
    where f.billing_finalization_fence_id = v_fence.billing_finalization_fence_id;
    return p_finish;
end $$;
