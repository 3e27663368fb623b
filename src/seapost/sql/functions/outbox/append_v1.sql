-- Purpose: stores events and their deliveries in the caller's transaction, without committing. Takes canonical envelopes and
-- returns how many were new; exact duplicates are ignored. At every guard level, rejects envelopes that a consumer could not
-- decode (APP-01..05).
-- Locks: those of outbox_append_prepared_v1.
-- Errors: SP001 no active delivery set, SP002 event ID stored with different content, SP003 event not in the active delivery
-- set, SP006 invalid envelope, SP007 incomplete set, SP013 invalid argument, SP024 backpressure; 40001 when a REPEATABLE READ
-- caller's snapshot is older than an activation.
create or replace function seapost.outbox_append_v1(p_envelopes bytea[])
returns int
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    -- Storing first bounds the array and each envelope, and proves that they are JSON. An error below undoes it.
    v_new constant int := seapost.outbox_append_prepared_v1(p_envelopes);
    v_lean constant boolean := (select g.level = 'lean' from seapost.guard_level as g);
    v_envelope bytea;
    v_document jsonb;
begin
    if v_new = 0 then
        return 0;
    end if;
    foreach v_envelope in array p_envelopes loop
        v_document := convert_from(v_envelope, 'UTF8')::jsonb;
        perform seapost.outbox_check_limits(v_envelope, v_document);
        if v_lean then  -- at level strict, guard_event_strict has done it
            perform seapost.outbox_check_envelope(v_envelope, v_document);
        end if;
    end loop;
    return v_new;
end $$;
