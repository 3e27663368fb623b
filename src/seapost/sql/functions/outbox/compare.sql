-- Purpose: checks envelopes that append did not insert. Each must already be stored or archived with the same bytes.
-- Otherwise its ID has different content or belongs to a quarantined legacy row (AMB-02), or its event type is not in
-- the active delivery set. `p_delayed` and `p_names` are as in outbox_append_many.
-- Locks: none.
-- Errors: SP002 event ID stored with different content or options, or cancelled; SP003 event not in the active delivery
-- set.
create or replace function seapost.outbox_compare(
    p_envelopes bytea[], p_definition_id int, p_delayed jsonb, p_names jsonb
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
as $$
#variable_conflict use_column
declare
    v_header record;
    v_digest bytea;
begin
    for v_header in select * from seapost.outbox_envelope_headers(p_envelopes) loop
        select e.digest into v_digest from seapost.event as e where e.event_id = v_header.event_id;
        if not found then
            select a.digest into v_digest from seapost.archived_event as a where a.event_id = v_header.event_id;
        end if;
        if not found and exists (
            select from seapost.bootstrap_quarantine as q where q.event_id = v_header.event_id) then
            raise exception using errcode = 'SP002',
                message = format('event id %s belongs to a quarantined row of a legacy outbox', v_header.event_id),
                detail = 'append the event with a new id; `seapost quarantine rows` shows the legacy row';
        elsif v_digest is null then
            raise exception using errcode = 'SP003',
                message = format('event %s with schema version %s has no route in this database',
                    v_header.event_type, v_header.schema_version),
                detail = format('event %s; active version %s', v_header.event_id, (
                    select v.delivery_set_version from seapost.delivery_set_version as v
                    where v.definition_id = p_definition_id));
        elsif v_digest <> sha256(v_header.envelope) then
            raise exception using errcode = 'SP002',
                message = format('event %s is already stored with different content', v_header.event_id),
                detail = format('stored digest %s, given digest %s', encode(v_digest, 'hex'),
                    encode(sha256(v_header.envelope), 'hex'));
        end if;
        perform seapost.outbox_compare_options(v_header.event_id,
            (p_delayed ->> v_header.event_id::text)::timestamptz, p_names ->> v_header.event_id::text);
    end loop;
    perform seapost.durability_barrier();
end $$;
