-- Purpose: like outbox_append_v1. `p_not_before` has for each envelope null or the earliest time to deliver it.
-- `p_next_revision` replaces each envelope's revision with its aggregate's next one, if that is higher (KEY-07, DLY-01).
-- Locks: those of outbox_append_prepared_v2.
-- Errors: those of outbox_append_v1.
create or replace function seapost.outbox_append_v2(
    p_envelopes bytea[], p_not_before timestamptz[] default null, p_next_revision boolean default false
)
returns int
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    -- Storing first bounds the array and each envelope, and proves that they are JSON. An error below undoes it.
    v_new constant int := seapost.outbox_append_prepared_v2(p_envelopes,
        case when p_next_revision then array_fill(4, array[coalesce(cardinality(p_envelopes), 0)]) end, p_not_before);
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
