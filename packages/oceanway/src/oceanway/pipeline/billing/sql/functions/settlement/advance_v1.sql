-- Purpose: applies a batch of settlement input events, without writing their receipts (TX-28); see
--   `settlement_advance`. `p_inputs` holds their payloads; an empty document means none.
-- Locks: those of settlement_lock_v1.
-- Errors: those of settlement_advance; OW003 arrays of different lengths.
create or replace function billing.settlement_advance_v1(
    p_inputs jsonb, p_expected_inbox_revisions bigint[], p_modes text[], p_expected_revisions bigint[],
    p_triggers bytea[], p_works bytea[], p_superseded bytea[]
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if jsonb_array_length(p_inputs) <> any (array[cardinality(p_expected_inbox_revisions), cardinality(p_modes),
        cardinality(p_expected_revisions), cardinality(p_triggers), cardinality(p_works),
        cardinality(p_superseded)]) then
        raise exception using errcode = 'OW003',
            message = 'the input, revision, mode and document arrays must have equal lengths';
    end if;
    for i in 1..cardinality(p_modes) loop
        perform billing.settlement_advance(p_inputs -> (i - 1), p_expected_inbox_revisions[i], p_modes[i],
            p_expected_revisions[i], nullif(p_triggers[i], ''), nullif(p_works[i], ''), nullif(p_superseded[i], ''));
    end loop;
end $$;
