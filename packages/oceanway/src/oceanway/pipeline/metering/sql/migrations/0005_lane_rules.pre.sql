-- Purpose: the rules of a lane in one function instead of eleven constraints. The server reads each constraint from its
--   stored text anew for every statement that writes a row, which took six times as long as the writing.
-- Nothing becomes allowed or refused by this. A function behind a constraint belongs to the table: only a migration may
-- replace it, together with the constraint.

create function metering.lane_is_sound(one metering.lane)
returns boolean
language plpgsql
immutable
set search_path = pg_catalog, pg_temp
as $$
begin
    return one.lane_kind in ('eligibility_and_settlement_input', 'provider_cost')
        and (one.lane_kind = 'provider_cost') = (one.gateway_deployment_id <> '')
        and (one.lane_kind = 'provider_cost') = (one.source_evidence_dimension_key <> '')
        and one.state in ('pending', 'waiting_for_execution', 'waiting_for_gateway_usage', 'applied',
            'blocked_on_owner_conflict', 'availability_processed', 'waiting_for_evidence', 'no_cost_evidence',
            'blocked_on_processing_conflict', 'reconciliation_required')
        and (one.state = 'pending' or (one.lane_kind = 'provider_cost') = (one.state in ('availability_processed',
            'waiting_for_evidence', 'no_cost_evidence', 'blocked_on_processing_conflict', 'reconciliation_required')))
        and (one.state in ('pending', 'blocked_on_owner_conflict', 'blocked_on_processing_conflict'))
            = (one.active_work_ref is not null)
        and one.coordination_state ->> 'state' = one.state
        and one.coordination_state #>> '{activeWork,meteringInputWorkRef}' is not distinct from one.active_work_ref
        and num_nulls(one.lease_owner, one.lease_expires_at) in (0, 2)
        and (one.lease_owner is null or (one.active_work_ref is not null and one.fencing_token is not null))
        and one.fence_revision >= 1 and one.latest_work_generation >= 1
        and one.attempt_number >= 0 and one.retry_count >= 0;
end $$;

alter table metering.lane
    drop constraint lane_lane_kind_check,
    drop constraint lane_check,
    drop constraint lane_check1,
    drop constraint lane_state_check,
    drop constraint lane_check2,
    drop constraint lane_check3,
    drop constraint lane_check4,
    drop constraint lane_check5,
    drop constraint lane_check6,
    drop constraint lane_check7,
    drop constraint lane_check8,
    add constraint lane_is_sound check (metering.lane_is_sound(lane));
