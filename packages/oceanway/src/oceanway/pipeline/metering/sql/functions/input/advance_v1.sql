-- Purpose: applies a batch of events, without writing their receipts; see `input_advance` (TX-17). An empty element of
--   `p_superseded` means none.
-- Locks: as `input_lock_v1`, which the caller has called in this transaction.
-- Errors: those of `input_advance`; OW003 arrays of different lengths.
create or replace function metering.input_advance_v1(
    p_envelopes bytea[], p_works bytea[], p_states bytea[], p_superseded bytea[], p_expected_revisions bigint[]
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if cardinality(p_envelopes) <> any (array[cardinality(p_works), cardinality(p_states), cardinality(p_superseded),
        cardinality(p_expected_revisions)]) then
        raise exception using errcode = 'OW003',
            message = 'each event must have a work item, state, finish record (or null) and revision';
    end if;
    for i in 1..cardinality(p_envelopes) loop
        perform metering.input_advance(p_envelopes[i], p_works[i], p_states[i], nullif(p_superseded[i], ''),
            p_expected_revisions[i]);
    end loop;
end $$;
