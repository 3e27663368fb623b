-- Purpose: appends the event of a message from another sender, unless that message has been ingested before. Returns
-- the event's ID, or null for a repeat. A new envelope is validated as by outbox_append_v1. Unless `p_compare_content`
-- is false, a repeat must have the same type, payload, tenant and key. `p_generated` and `p_not_before` are as in
-- outbox_append_prepared_v4. `p_fields` is null, or describes the payload's class, so that a repeat may differ in
-- fields that a release has added or removed. It is an object with up to three members: `defaulted` lists the fields
-- that hold their default, `declared` lists all fields if others are ignored, and `in` maps member names or array
-- indexes to objects of the same form. `p_prepared` is for client libraries that have validated the envelope, and skips
-- the checks that outbox_append_prepared_v4 skips (STR-06).
-- Locks: the ingested_message row, so that a concurrent repeat waits; those of outbox_append_prepared_v4.
-- Errors: SP002 the message was ingested with different content, SP013 invalid argument; those of outbox_append_v1.
create or replace function seapost.outbox_ingest_v2(
    p_source text, p_message_id bytea, p_envelope bytea, p_generated int default 0,
    p_not_before timestamptz default null, p_compare_content boolean default true, p_fields jsonb default null,
    p_prepared boolean default false
)
returns uuid
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_document jsonb;
    v_event_id uuid;
    v_first seapost.ingested_message;
begin
    if (length(p_source) between 1 and 200 and length(p_message_id) > 0) is not true then
        raise exception using errcode = 'SP013',
            message = 'p_source must have 1 to 200 characters, and p_message_id must not be empty';
    elsif p_compare_content is null then
        raise exception using errcode = 'SP013', message = 'p_compare_content must not be null';
    end if;
    select h.event_id into v_event_id from seapost.outbox_envelope_headers(array[p_envelope]) as h
    where octet_length(p_envelope) <= 1048576;
    if not found then
        perform seapost.outbox_explain_envelopes(array[p_envelope]);
        raise exception using errcode = 'SP006', message = 'invalid envelope';
    end if;
    v_document := convert_from(p_envelope, 'UTF8')::jsonb;
    loop  -- again if a concurrent call inserts the row first
        select m.* into v_first from seapost.ingested_message as m
        where m.source = p_source and m.id_digest = sha256(p_message_id);
        exit when found;  -- before validation: release 0.3.0 ingested envelopes that break a rule
        if p_prepared is not true then
            perform seapost.outbox_check_limits(p_envelope, v_document);
            if (select g.level = 'lean' from seapost.guard_level as g) then  -- otherwise guard_event_strict checks it
                perform seapost.outbox_check_envelope(p_envelope, v_document);
            end if;
        end if;
        insert into seapost.ingested_message (event_id, source, id_digest, content_digest)
        values (v_event_id, p_source, sha256(p_message_id),
            seapost.outbox_ingest_digest(v_document, v_document -> 'payload'))
        on conflict do nothing;
        if found then
            perform seapost.outbox_append_prepared_v4(
                array[p_envelope], array[p_generated], array[p_not_before], null, null, null, null);
            return v_event_id;
        end if;
    end loop;
    if p_compare_content
       and not seapost.outbox_ingest_matches(v_first.event_id, v_first.content_digest, v_document, p_fields) then
        raise exception using errcode = 'SP002',
            message = format('this message of source %s was already ingested with different content', p_source),
            detail = 'eventId ' || v_first.event_id;
    end if;
    perform seapost.durability_barrier();
    return null;
end $$;
