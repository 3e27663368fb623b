-- Purpose: appends one event under a name, by which outbox_cancel_v1 finds it. If an event of that name is waiting,
-- `p_replace` cancels it; otherwise the call fails. Returns what became of the name's previous event, as
-- outbox_cancel_v1 does. The envelope is validated as by outbox_append_v1, unless `p_prepared` says that a client
-- library has done so. `p_generated` is as in outbox_append_prepared_v4: 4 assigns the next revision (DLY-02).
-- Locks: the advisory lock "delivery set", shared; those of outbox_take_name; those of outbox_append_prepared_v4.
-- Errors: SP002 a waiting event has the name; those of outbox_append_v1 and outbox_cancel_v1.
create or replace function seapost.outbox_append_named_v1(
    p_envelope bytea, p_name text, p_not_before timestamptz default null, p_replace boolean default false,
    p_generated int default 0, p_prepared boolean default false
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_event_id uuid;
    v_document jsonb;
    v_answer text;
begin
    select h.event_id into v_event_id from seapost.outbox_envelope_headers(array[p_envelope]) as h
    where octet_length(p_envelope) <= 1048576;
    if not found then
        perform seapost.outbox_explain_envelopes(array[p_envelope]);
        raise exception using errcode = 'SP006', message = 'invalid envelope';
    elsif p_replace is null then
        raise exception using errcode = 'SP013', message = 'p_replace must not be null';
    elsif p_prepared is not true then
        v_document := convert_from(p_envelope, 'UTF8')::jsonb;
        perform seapost.outbox_check_limits(p_envelope, v_document);
        perform seapost.outbox_check_envelope(p_envelope, v_document);
    end if;
    perform pg_advisory_xact_lock_shared(seapost.delivery_set_lock_key());
    v_answer := seapost.outbox_take_name(v_event_id, p_name, p_replace);
    perform seapost.outbox_append_prepared_v4(
        array[p_envelope], array[p_generated], array[p_not_before], null, null, null, array[p_name]);
    return v_answer;
end $$;
