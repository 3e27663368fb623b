-- Purpose: appends the event of a message from another sender, unless that message has been ingested before. Returns
-- the event's ID, or null for a repeat. A repeat must have the same type, payload, tenant and key. `p_generated` and
-- `p_not_before` are as in outbox_append_prepared_v2.
-- Locks: the ingested_message row, so that a concurrent repeat waits; those of outbox_append_prepared_v2.
-- Errors: SP002 the message was ingested with different content, SP013 invalid argument; those of
-- outbox_append_prepared_v2.
create or replace function seapost.outbox_ingest_v1(
    p_source text, p_message_id bytea, p_envelope bytea, p_generated int default 0,
    p_not_before timestamptz default null
)
returns uuid
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_document jsonb;
    v_event_id uuid;
    v_content bytea;
    v_first seapost.ingested_message;
begin
    if (length(p_source) between 1 and 200 and length(p_message_id) > 0) is not true then
        raise exception using errcode = 'SP013',
            message = 'p_source must have 1 to 200 characters, and p_message_id must not be empty';
    end if;
    select h.event_id into v_event_id from seapost.outbox_envelope_headers(array[p_envelope]) as h;
    if not found then
        perform seapost.outbox_explain_envelopes(array[p_envelope]);
        raise exception using errcode = 'SP006', message = 'invalid envelope';
    end if;
    v_document := convert_from(p_envelope, 'UTF8')::jsonb;
    v_content := sha256(convert_to(jsonb_build_array(v_document -> 'eventType', v_document -> 'payload',
        v_document -> 'tenant', nullif(v_document #>> '{aggregate,id}', v_event_id::text))::text, 'UTF8'));
    loop  -- again only if retention deletes the first row meanwhile
        insert into seapost.ingested_message (event_id, source, id_digest, content_digest)
        values (v_event_id, p_source, sha256(p_message_id), v_content) on conflict do nothing;
        if found then
            perform seapost.outbox_append_prepared_v2(array[p_envelope], array[p_generated], array[p_not_before]);
            return v_event_id;
        end if;
        select m.* into v_first from seapost.ingested_message as m
        where m.source = p_source and m.id_digest = sha256(p_message_id);
        exit when found;
    end loop;
    if v_first.content_digest <> v_content then
        raise exception using errcode = 'SP002',
            message = format('this message of source %s was already ingested with different content', p_source),
            detail = 'eventId ' || v_first.event_id;
    end if;
    perform seapost.durability_barrier();
    return null;
end $$;
