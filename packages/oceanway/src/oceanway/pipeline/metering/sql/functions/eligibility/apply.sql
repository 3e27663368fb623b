-- Purpose: writes the result of an eligibility work item: the decision, meter events, snapshots of the changed
--   dimensions, the finish record and the lane's state. The caller appends the events (TX-18 with TX-16, RCP-25,
--   APP-24).
-- Locks: the lane row, then the settlement pointers by dimension.
-- Errors: OW001 an identity exists with different content, the detail names the stage; OW002 the lease or a pointer is
--   lost; OW003 inconsistent documents; OW009 the finish record does not list exactly the current snapshots.
create or replace function metering.eligibility_apply(
    p_fencing_token bigint, p_decision bytea, p_receipts bytea[], p_meter_events bytea[], p_snapshots bytea[],
    p_envelopes bytea[], p_finish bytea, p_state bytea
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_finish constant jsonb := convert_from(p_finish, 'UTF8')::jsonb;
    v_listed constant jsonb := v_finish #> '{outcome,settlementInputSnapshots}';
    v_lane metering.lane;
begin
    v_lane := metering.lane_hold(v_finish ->> 'meteringInputWorkRef', p_fencing_token);
    if v_finish #>> '{outcome,state}' <> 'applied' then
        raise exception using errcode = 'OW003', message = 'the finish record must have the outcome applied';
    end if;
    perform metering.validation_insert(p_receipts);
    perform metering.eligibility_decide(v_lane.active_work_ref, v_lane.execution_attempt_id, p_decision,
        p_meter_events);
    perform metering.settlement_advance(v_lane.execution_attempt_id, p_snapshots, p_envelopes);
    if (v_finish #>> '{outcome,settlementInputSnapshotCount}')::bigint
            <> (select count(*) from metering.settlement_pointer as p
                where p.execution_attempt_id = v_lane.execution_attempt_id)
        or exists (
            select from jsonb_to_recordset(v_listed) as i ("chargeDimensionKey" text, ref text, digest text,
                "stateVersion" bigint)
            left join lateral (  -- forces index lookups; a join would scan both tables
                select t.*, p.execution_attempt_id as current_of
                from metering.settlement_input_snapshot as t
                left join metering.settlement_pointer as p on p.settlement_dimension_id = t.settlement_dimension_id
                    and p.settlement_input_snapshot_ref = t.settlement_input_snapshot_ref
                where t.settlement_input_snapshot_ref = i.ref limit 1) as s on true
            where (s.current_of, s.charge_dimension_key, s.digest, s.settlement_input_state_version)
                is distinct from (v_lane.execution_attempt_id, i."chargeDimensionKey", i.digest, i."stateVersion"))
        or jsonb_array_length(v_listed) <> (v_finish #>> '{outcome,settlementInputSnapshotCount}')::bigint then
        raise exception using errcode = 'OW009', message = 'the finish record must list the current snapshots';
    end if;
    perform metering.lane_close(p_fencing_token, p_finish, p_state);
end $$;
