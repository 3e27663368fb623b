-- Purpose: locks the fences and lanes of a batch of events, and returns each lane's watermarks, row and active work
--   item. The caller then writes with `input_advance_v1` (TX-17).
-- Locks: those of `input_lock` for each event in the order given, which is that of attempts and lanes.
-- Errors: those of `input_lock`; OW003 arrays of different lengths.
-- Returns: one row per event, in the order given. Events of the same lane get the same state.
create or replace function metering.input_lock_v1(p_envelopes bytea[], p_manifests bytea[])
returns table (watermarks jsonb, lane jsonb, active_work bytea)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if cardinality(p_envelopes) <> cardinality(p_manifests) then
        raise exception using errcode = 'OW003', message = 'each event must have the manifest of its attempt';
    end if;
    for i in 1..cardinality(p_envelopes) loop
        return query select * from metering.input_lock(p_envelopes[i], p_manifests[i]);
    end loop;
end $$;
