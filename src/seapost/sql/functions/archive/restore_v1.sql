-- Purpose: restores archived events and their history with the original IDs and timestamps, and returns the count.
-- Their delivery sets must already be registered.
-- Locks: the rows inserted.
-- Errors: SP006 invalid envelope; SP008 a definition is missing; SP013 invalid argument; SP052 the database is not a
-- restore target.
create or replace function seapost.archive_restore_v1(
    p_kind text, p_event_ids uuid[], p_envelopes bytea[], p_facts text[]
)
returns bigint
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_column
declare
    v_stored bigint;
begin
    if not exists (select from seapost.restored_database) then
        raise exception using errcode = 'SP052',
            message = 'this database is not a restore target; call archive_restore_begin_v1 first';
    end if;
    if cardinality(p_event_ids) not between 1 and 10000 or cardinality(p_envelopes) <> cardinality(p_event_ids)
       or cardinality(p_facts) <> cardinality(p_event_ids) or p_kind not in ('event', 'accepted_event') then
        raise exception using errcode = 'SP013',
            message = 'p_kind must be event or accepted_event, and the arrays must have the same length, 1 to 10000';
    end if;
    if p_kind = 'accepted_event' then
        insert into seapost.accepted_event (event_id, accepted_at, aggregate_revision, producer, event_type,
            schema_version, aggregate_kind, aggregate_id, envelope)
        select h.event_id, (g.facts::jsonb ->> 'acceptedAt')::timestamptz, h.aggregate_revision,
            convert_from(h.envelope, 'UTF8')::json ->> 'producer', h.event_type, h.schema_version, h.aggregate_kind,
            h.aggregate_id, h.envelope
        from seapost.outbox_envelope_headers(p_envelopes) as h
        join unnest(p_event_ids, p_facts) as g (event_id, facts) on g.event_id = h.event_id;
        get diagnostics v_stored = row_count;
    else
        insert into seapost.event (event_id, created_at, occurred_at, aggregate_revision, definition_id,
            mandatory_count, event_type, schema_version, aggregate_kind, aggregate_id, envelope)
        select h.event_id, (g.facts ->> 'createdAt')::timestamptz, h.occurred_at, h.aggregate_revision, v.definition_id,
            s.mandatory_count, h.event_type, h.schema_version, h.aggregate_kind, h.aggregate_id, h.envelope
        from seapost.outbox_envelope_headers(p_envelopes) as h
        join (select u.event_id, u.facts::jsonb as facts from unnest(p_event_ids, p_facts) as u (event_id, facts)) as g
            on g.event_id = h.event_id
        join seapost.delivery_set_version as v
            on v.definition_digest = decode(g.facts ->> 'deliverySetDefinitionDigest', 'hex')
        join seapost.delivery_set_event as s
          on s.definition_id = v.definition_id and s.event_type = h.event_type and s.schema_version = h.schema_version;
        get diagnostics v_stored = row_count;
        perform seapost.archive_restore_deliveries(p_event_ids, p_facts);
        perform seapost.archive_restore_redeliveries(p_event_ids, p_facts);
        perform seapost.archive_restore_cancellations(p_event_ids, p_facts);
    end if;
    if v_stored <> cardinality(p_event_ids) then
        raise exception using errcode = 'SP008',
            message = 'an envelope or the delivery set definition of an event is missing';
    end if;
    return v_stored;
end $$;
