-- Purpose: whether an envelope repeats the message that was ingested as this event, with this digest. `p_fields` is as
-- in outbox_ingest_v2. A purged event has left only its digest, so each way of omitting the last eight defaulted fields
-- of the top level is tried.
-- Locks: none.
-- Errors: none.
create or replace function seapost.outbox_ingest_matches(
    p_event_id uuid, p_digest bytea, p_document jsonb, p_fields jsonb
)
returns boolean
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
as $$
declare
    v_payload constant jsonb := p_document -> 'payload';
    v_stored jsonb;
    v_names text[];
begin
    if seapost.outbox_ingest_digest(p_document, v_payload) = p_digest then
        return true;
    elsif p_fields is null then
        return false;
    end if;
    select convert_from(e.envelope, 'UTF8')::jsonb -> 'payload' into v_stored
    from seapost.event as e where e.event_id = p_event_id;
    if found then
        return seapost.outbox_ingest_digest(p_document, v_stored) = p_digest
            and seapost.outbox_same_payload(v_stored, v_payload, p_fields);
    end if;
    v_names := array(
        select d.name from jsonb_array_elements_text(p_fields -> 'defaulted') with ordinality as d (name, place)
        where v_payload ? d.name order by d.place desc limit 8);
    return exists (
        select from generate_series(1, (1 << cardinality(v_names)) - 1) as s (subset)
        where p_digest = seapost.outbox_ingest_digest(p_document, v_payload - array(
            select n.name from unnest(v_names) with ordinality as n (name, place)
            where s.subset & (1 << (n.place::int - 1)) <> 0)));
end $$;
