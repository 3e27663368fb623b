-- Purpose: replaces each envelope by the stored one of the same event ID if the two differ only in fields that the
-- client generated (see outbox_append_prepared_v4). Bit 8 marks a default producer name, which matches `app`, the
-- default without an Application and in release 0.1.0. A purged event has only its digest left, so it may differ only
-- in that name.
-- Locks: none.
-- Errors: none.
create or replace function seapost.outbox_as_stored(p_envelopes bytea[], p_generated int[])
returns bytea[]
language plpgsql
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
as $$
declare
    v_envelopes bytea[] := '{}';
    v_envelope bytea;
    v_generated int;
    v_stored bytea;
    v_document jsonb;
    v_event_id uuid;
    v_time text[];
    v_trace text[];
    v_producer text[];
    v_original jsonb;
begin
    for v_envelope, v_generated in select * from unnest(p_envelopes, p_generated) loop
        if v_generated <> 0 then
            v_document := convert_from(v_envelope, 'UTF8')::jsonb;
            v_event_id := v_document ->> 'eventId';
            v_time := case when v_generated & 1 <> 0 then array['occurredAt'] else '{}' end;
            v_trace := case when v_generated & 2 <> 0 then array['correlation', 'traceparent'] else '{}' end;
            select e.envelope into v_stored from seapost.event as e where e.event_id = v_event_id;
            v_original := convert_from(v_stored, 'UTF8')::jsonb;
            v_producer := case
                when v_generated & 8 <> 0 and 'app' in (v_original ->> 'producer', v_document ->> 'producer')
                then array['producer'] else '{}' end;
            if v_original #- v_time #- v_trace #- v_producer = v_document #- v_time #- v_trace #- v_producer then
                v_envelope := v_stored;
            elsif v_stored is null and v_generated & 8 <> 0 then  -- the last match, because the payload comes first
                v_stored := convert_to(
                    regexp_replace(convert_from(v_envelope, 'UTF8'), '^(.*,"producer":")[^"]*', E'\\1app'), 'UTF8');
                if exists (
                    select from seapost.archived_event as a
                    where a.event_id = v_event_id and a.digest = sha256(v_stored)) then
                    v_envelope := v_stored;
                end if;
            end if;
        end if;
        v_envelopes := array_append(v_envelopes, v_envelope);
    end loop;
    return v_envelopes;
end $$;
