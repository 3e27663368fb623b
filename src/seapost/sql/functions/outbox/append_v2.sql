-- Purpose: like outbox_append_v1. `p_not_before` has for each envelope null or the earliest time to deliver it.
-- `p_next_revision` replaces each envelope's revision with its aggregate's next one, if that is higher (KEY-07,
-- DLY-01).
-- Locks: those of outbox_append_prepared_v4.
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
    v_lean constant boolean := (select g.level = 'lean' from seapost.guard_level as g);
    v_generated constant int[] :=
        case when p_next_revision then array_fill(4, array[coalesce(cardinality(p_envelopes), 0)]) end;
    -- outbox_append_prepared_v4 assigns revisions only if it gets an array of times.
    v_times constant timestamptz[] :=
        coalesce(p_not_before, array_fill(null::timestamptz, array[coalesce(cardinality(p_envelopes), 0)]));
    v_envelope bytea;
    v_document jsonb;
begin
    -- outbox_append_prepared_v4 rejects other arrays.
    if cardinality(p_envelopes) <= 10000 and array_ndims(p_envelopes) = 1 then
        begin
            foreach v_envelope in array p_envelopes loop
                if octet_length(v_envelope) > 1048576 then
                    v_document := null;
                    perform seapost.outbox_explain_envelopes(array[v_envelope]);
                end if;
                v_document := convert_from(v_envelope, 'UTF8')::jsonb;
                perform seapost.outbox_check_limits(v_envelope, v_document);
                if v_lean then  -- at level strict, guard_event_strict checks it
                    perform seapost.outbox_check_envelope(v_envelope, v_document);
                end if;
            end loop;
        exception
        when data_exception or statement_too_complex then
            perform seapost.outbox_explain_envelopes(array[v_envelope]);
            raise exception using errcode = 'SP006', message = 'invalid envelope', detail = sqlerrm;
        when sqlstate 'SP006' then
            -- Repeating an append succeeds even if the stored events break a rule, as those of release 0.1.0 may.
            if v_document is not null and (select seapost.outbox_is_known(h.event_id)
                                           from seapost.outbox_envelope_headers(array[v_envelope]) as h) then
                if seapost.outbox_append_prepared_v4(p_envelopes, v_generated, v_times, null, null, null, null) = 0 then
                    return 0;
                end if;
            end if;
            raise;
        end;
    end if;
    return seapost.outbox_append_prepared_v4(p_envelopes, v_generated, v_times, null, null, null, null);
end $$;
