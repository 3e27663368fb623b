-- Purpose: locks and returns the rows that a batch of settlement input events may change (CAT-02); see
--   `settlement_lock`.
-- Locks: those of `settlement_hold` for all of them, then those of `settlement_lock` for each, in the order given.
-- Errors: OW003 arrays of different lengths.
-- Returns: one row per event, in the order given. Events of the same reservation or dimension get the same state.
create or replace function billing.settlement_lock_v1(p_reservations text[], p_dimensions text[])
returns table (fence jsonb, watermark jsonb, catch_up jsonb)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if cardinality(p_reservations) <> cardinality(p_dimensions) then
        raise exception using errcode = 'OW003', message = 'each event must have a reservation and dimension';
    end if;
    if cardinality(p_reservations) > 1 then
        perform billing.settlement_hold(p_reservations, p_dimensions);
    end if;
    for i in 1..cardinality(p_reservations) loop
        return query select * from billing.settlement_lock(p_reservations[i], p_dimensions[i]);
    end loop;
end $$;
