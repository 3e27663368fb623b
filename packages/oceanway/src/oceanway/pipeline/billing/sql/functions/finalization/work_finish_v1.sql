-- Purpose: atomically finishes work items that must wait for an event (TX-24); see finalization_work_finish.
-- Locks: the fences in the order given.
-- Errors: those of finalization_work_finish; OW003 arrays of different lengths.
-- Returns: the stored finish records in the order given.
create or replace function billing.finalization_work_finish_v1(
    p_finishes bytea[], p_fencing_tokens bigint[], p_expected_revisions bigint[]
)
returns bytea[]
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_stored bytea[] := '{}';
begin
    if cardinality(p_finishes) <> any (array[cardinality(p_fencing_tokens), cardinality(p_expected_revisions)]) then
        raise exception using errcode = 'OW003', message = 'each finish record must have a token and revision';
    end if;
    for i in 1..cardinality(p_finishes) loop
        v_stored := v_stored
            || billing.finalization_work_finish(p_finishes[i], p_fencing_tokens[i], p_expected_revisions[i]);
    end loop;
    return v_stored;
end $$;
