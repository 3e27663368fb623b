-- Purpose: atomically commits the results of eligibility work items and appends their events (TX-16, TX-18). An item
--   with an empty decision waits for its counterpart; the others are applied. Receipts, meter events, snapshots and
--   envelopes are flattened, and the count arrays have the number per work item. Each snapshot has one envelope.
-- Locks: the lanes in the order given, each followed by the settlement pointers of its attempt; the delivery set,
--   shared.
-- Errors: those of eligibility_apply and work_wait; OW003 arrays of different lengths; those of
--   `seapost.outbox_append_prepared_v1`.
create or replace function metering.eligibility_end_v1(
    p_fencing_tokens bigint[], p_finishes bytea[], p_states bytea[], p_decisions bytea[],
    p_receipts bytea[], p_receipt_counts bigint[], p_meter_events bytea[], p_meter_event_counts bigint[],
    p_snapshots bytea[], p_envelopes bytea[], p_snapshot_counts bigint[]
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_works constant integer := cardinality(p_finishes);
    v_receipts integer := 0;  -- offsets into the flattened arrays
    v_meter_events integer := 0;
    v_snapshots integer := 0;
begin
    if v_works <> any (array[cardinality(p_fencing_tokens), cardinality(p_states), cardinality(p_decisions),
        cardinality(p_receipt_counts), cardinality(p_meter_event_counts), cardinality(p_snapshot_counts)]) then
        raise exception using errcode = 'OW003',
            message = 'each work item must have a token, finish record, state, decision and counts';
    end if;
    for i in 1..v_works loop
        if p_decisions[i] = '' then
            perform metering.work_wait(p_fencing_tokens[i], p_finishes[i], p_states[i]);
        else
            perform metering.eligibility_apply(p_fencing_tokens[i], p_decisions[i],
                p_receipts[v_receipts + 1:v_receipts + p_receipt_counts[i]],
                p_meter_events[v_meter_events + 1:v_meter_events + p_meter_event_counts[i]],
                p_snapshots[v_snapshots + 1:v_snapshots + p_snapshot_counts[i]],
                p_envelopes[v_snapshots + 1:v_snapshots + p_snapshot_counts[i]], p_finishes[i], p_states[i]);
        end if;
        v_receipts := v_receipts + p_receipt_counts[i];
        v_meter_events := v_meter_events + p_meter_event_counts[i];
        v_snapshots := v_snapshots + p_snapshot_counts[i];
    end loop;
    if (v_receipts, v_meter_events, v_snapshots, v_snapshots)
        <> (cardinality(p_receipts), cardinality(p_meter_events), cardinality(p_snapshots),
            cardinality(p_envelopes)) then
        raise exception using errcode = 'OW003', message = 'the counts must sum to the number of documents';
    end if;
    if v_snapshots > 0 then
        perform seapost.outbox_append_prepared_v1(p_envelopes);
    end if;
end $$;
