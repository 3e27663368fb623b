-- Purpose: finalizes reservations atomically and appends their events (TX-10); see finalization_commit.
--   `p_catch_up_works` is flattened, and `p_catch_up_counts` has the number of items per reservation.
--   `p_dimension_states` has one element per reservation. Idempotent.
-- Locks: those of finalization_commit for each reservation in the order given; the delivery set, shared.
-- Errors: those of finalization_commit; OW003 arrays of different lengths; those of
--   `seapost.outbox_append_prepared_v1`.
-- Returns: the stored facts in the order given.
create or replace function billing.finalization_commit_v1(
    p_decisions bytea[], p_facts bytea[], p_finishes bytea[], p_envelopes bytea[], p_fencing_tokens bigint[],
    p_catch_up_works bytea[], p_catch_up_counts bigint[], p_dimension_states jsonb
)
returns bytea[]
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_works integer := 0;  -- offset into p_catch_up_works
    v_first bytea;
    v_stored bytea[] := '{}';
    v_new bytea[] := '{}';
begin
    if cardinality(p_facts) <> any (array[cardinality(p_decisions), cardinality(p_finishes), cardinality(p_envelopes),
        cardinality(p_fencing_tokens), cardinality(p_catch_up_counts), jsonb_array_length(p_dimension_states)]) then
        raise exception using errcode = 'OW003',
            message = 'each fact must have a decision, finish record, event, token and states';
    end if;
    for i in 1..cardinality(p_facts) loop
        v_first := billing.finalization_commit(p_decisions[i], p_facts[i], p_finishes[i], p_envelopes[i],
            p_fencing_tokens[i], p_catch_up_works[v_works + 1:v_works + p_catch_up_counts[i]],
            p_dimension_states -> (i - 1));
        if v_first is null then
            v_new := v_new || p_envelopes[i];
        end if;
        v_stored := v_stored || coalesce(v_first, p_facts[i]);
        v_works := v_works + p_catch_up_counts[i];
    end loop;
    if v_works <> cardinality(p_catch_up_works) then
        raise exception using errcode = 'OW003', message = 'the counts must sum to the number of catch-up work items';
    end if;
    if cardinality(v_new) > 0 then
        perform seapost.outbox_append_prepared_v1(v_new);
    end if;
    return v_stored;
end $$;
