-- Purpose: the rules of both fences in one function each instead of a dozen constraints. The server reads each constraint
--   from its stored text anew for every statement that writes a row, which took longer than the writing.
-- Nothing becomes allowed or refused by this. A function behind a constraint belongs to the table: only a migration may
-- replace it, together with the constraint.

create function billing.finalization_fence_is_sound(one billing.finalization_fence)
returns boolean
language plpgsql
immutable
set search_path = pg_catalog, pg_temp
as $$
begin
    return one.fence_revision >= 1 and one.latest_work_generation >= 1 and one.reconciliation_generation >= 0
        and one.attempt_number >= 0 and one.retry_count >= 0
        and one.state in ('pending', 'waiting_for_closure', 'waiting_for_settlement_input', 'reconciliation_required',
            'finalized')
        and (one.closure_watermark ->> 'state' = 'none') = (one.coordinator_receipt is null)
        and (one.state = 'pending') = (one.active_work_ref is not null)
        and (one.state = 'finalized') = (one.finalization_fact_ref is not null)
        and (one.state <> 'reconciliation_required' or one.reconciliation_generation >= 1)
        and num_nulls(one.lease_owner, one.fencing_token, one.lease_expires_at) in (0, 3)
        and (one.state = 'pending' or one.lease_owner is null);
end $$;

alter table billing.finalization_fence
    drop constraint finalization_fence_fence_revision_check,
    drop constraint finalization_fence_latest_work_generation_check,
    drop constraint finalization_fence_state_check,
    drop constraint finalization_fence_reconciliation_generation_check,
    drop constraint finalization_fence_attempt_number_check,
    drop constraint finalization_fence_retry_count_check,
    drop constraint finalization_fence_check,
    drop constraint finalization_fence_check1,
    drop constraint finalization_fence_check2,
    drop constraint finalization_fence_check3,
    drop constraint finalization_fence_check4,
    drop constraint finalization_fence_check5,
    add constraint finalization_fence_is_sound check (billing.finalization_fence_is_sound(finalization_fence));

create function billing.catch_up_fence_is_sound(one billing.catch_up_fence)
returns boolean
language plpgsql
immutable
set search_path = pg_catalog, pg_temp
as $$
begin
    return one.fence_revision >= 1 and one.latest_work_generation >= 0 and one.attempt_number >= 0 and one.retry_count >= 0
        and one.state in ('awaiting_finalization', 'pending_verification', 'blocked_on_owner_conflict', 'caught_up')
        and (one.state in ('pending_verification', 'blocked_on_owner_conflict')) = (one.active_work_ref is not null)
        and (one.state = 'blocked_on_owner_conflict') = (one.blocked_ref is not null)
        and (one.state = 'caught_up') = (one.validation_receipt_ref is not null)
        and (one.state = 'awaiting_finalization') = (one.latest_work_generation = 0)
        and num_nulls(one.lease_owner, one.fencing_token, one.lease_expires_at) in (0, 3)
        and (one.active_work_ref is not null or one.lease_owner is null);
end $$;

alter table billing.catch_up_fence
    drop constraint catch_up_fence_fence_revision_check,
    drop constraint catch_up_fence_latest_work_generation_check,
    drop constraint catch_up_fence_state_check,
    drop constraint catch_up_fence_attempt_number_check,
    drop constraint catch_up_fence_retry_count_check,
    drop constraint catch_up_fence_check,
    drop constraint catch_up_fence_check1,
    drop constraint catch_up_fence_check2,
    drop constraint catch_up_fence_check3,
    drop constraint catch_up_fence_check4,
    drop constraint catch_up_fence_check5,
    add constraint catch_up_fence_is_sound check (billing.catch_up_fence_is_sound(catch_up_fence));
