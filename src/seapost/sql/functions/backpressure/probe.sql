-- Purpose: counts a destination's backlog up to its watermark, then issues new credit or starts backpressure. Returns
-- null if the deliveries are admitted, otherwise the backlog. One session counts at a time; the others wait and use its
-- result. New credit is at most a twentieth of the watermark and never takes the backlog above it, so counting costs
-- twenty index entries per delivery for any watermark. Backpressure lasts twenty times as long as the count took,
-- between 50 ms and 10 s, and rejections in that time need no count.
-- The state is kept in a sequence (the gate), because it must survive the rollback of a rejected append. The value is
-- either the remaining credit or -((end of backpressure in ms since 1970 << 21) + backlog).
-- Locks: an advisory lock on the destination, for this call only: it is taken in a subtransaction that always rolls
-- back.
-- Errors: none.
create or replace function seapost.backpressure_probe(p_limit seapost.backpressure_limit, p_count int)
returns int
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_step int := greatest(1, p_limit.watermark / 20);
    v_started timestamptz;
    v_value bigint;
    v_waiting int;
    v_admitted boolean := false;
    v_hold_ms bigint;
begin
    begin
        perform pg_advisory_xact_lock(hashtextextended('seapost.backpressure/' || p_limit.destination, 0));
        v_value := pg_sequence_last_value(p_limit.gate);
        if v_value >= p_count then  -- another session counted while this one waited
            for v_unit in 1..p_count loop
                v_value := nextval(p_limit.gate);
            end loop;
            v_admitted := v_value >= 0;
        end if;
        if v_admitted then
            null;
        elsif seapost.backpressure_closed_for(v_value) > interval '0' then
            v_waiting := seapost.backpressure_seen(v_value);
        else
            v_started := clock_timestamp();
            v_waiting := seapost.destination_backlog(p_limit.destination, p_limit.watermark);
            v_admitted := v_waiting <= p_limit.watermark - greatest(v_step, p_count);
            if v_waiting <= p_limit.watermark - v_step then
                perform setval(p_limit.gate,
                    least(v_step, p_limit.watermark - v_waiting - case when v_admitted then p_count else 0 end));
            else
                v_hold_ms := least(10000, greatest(50, 20000 * extract(epoch from clock_timestamp() - v_started)));
                perform setval(p_limit.gate,
                    -((((extract(epoch from seapost.clock_now()) * 1000)::bigint + v_hold_ms) << 21) + v_waiting));
            end if;
        end if;
        raise raise_exception;
    exception when raise_exception then
        null;  -- the rollback releases the lock; variables and sequences keep their values
    end;
    return case when not v_admitted then v_waiting end;
end $$;
