-- Purpose: applies a batch of closure events (TX-22); see `coordinator_closure`. An empty element of `p_superseded`
--   means none.
-- Locks: the fences, which the caller has locked.
-- Errors: those of coordinator_closure; OW003 arrays of different lengths.
create or replace function billing.coordinator_closure_v1(
    p_expected_revisions bigint[], p_triggers bytea[], p_works bytea[], p_superseded bytea[], p_receipts jsonb
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if cardinality(p_triggers) <> any (array[cardinality(p_expected_revisions), cardinality(p_works),
        cardinality(p_superseded), jsonb_array_length(p_receipts)]) then
        raise exception using errcode = 'OW003',
            message = 'each closure must have a revision, trigger, work item and receipt';
    end if;
    for i in 1..cardinality(p_triggers) loop
        perform billing.coordinator_closure(p_expected_revisions[i], p_triggers[i], p_works[i],
            nullif(p_superseded[i], ''), p_receipts -> (i - 1));
    end loop;
end $$;
