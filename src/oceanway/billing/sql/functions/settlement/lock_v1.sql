-- Purpose: locks what some settlement input events may change and returns it, for pure decisions (CAT-02); see `settlement_lock`.
-- Locks: those of `settlement_hold` for all of them, then those of `settlement_lock` for each, in the order given.
-- Errors: OW003 arrays of different lengths.
-- Returns: one row for each event, in the order given; events of one reservation or dimension all get it as it is now.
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
