-- Purpose: classifies each legacy event as new (`taken`), already stored with the same bytes (`repeated`), or rejected:
-- another event has its ID or revision, or its type and schema version are not in the import's delivery set (BOOT-06).
-- Locks: none.
-- Errors: SP006 invalid envelope.
create or replace function seapost.bootstrap_judge(
    p_migration_id int, p_definition_id int, p_keys text[], p_legacy_ids text[], p_envelopes bytea[],
    p_published_at timestamptz[]
)
returns table (
    legacy_key text, legacy_id text, published_at timestamptz, event_id uuid, event_type text, schema_version text,
    producer text, aggregate_kind text, aggregate_id text, aggregate_revision bigint, occurred_at timestamptz,
    envelope bytea, mandatory_count smallint, result text
)
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select g.legacy_key, g.legacy_id, g.published_at, h.event_id, h.event_type, h.schema_version, d.producer,
        h.aggregate_kind, h.aggregate_id, h.aggregate_revision, h.occurred_at, h.envelope, s.mandatory_count,
        case when s.definition_id is null then 'definition_mismatch'
             when e.digest = sha256(h.envelope) then 'repeated'
             when e.digest is not null
                  or exists (select from seapost.bootstrap_quarantine as q where q.event_id = h.event_id)
                  or exists (select from seapost.bootstrap_row as b
                             where b.migration_id = p_migration_id and b.legacy_id = g.legacy_id and b.outcome = 1)
                  then 'identity_conflict'
             when exists (select from seapost.aggregate_revision as r
                          where r.producer = d.producer and r.aggregate_kind = h.aggregate_kind
                            and r.aggregate_id = h.aggregate_id and r.aggregate_revision = h.aggregate_revision
                            and r.event_id = h.event_id)  -- its own, if the event's history has expired
                  or seapost.bootstrap_revision_holder_v1(
                      d.producer, h.aggregate_kind, h.aggregate_id, h.aggregate_revision, h.event_id) is not null
                  then 'revision_conflict'
             else 'taken' end
    from seapost.outbox_envelope_headers(p_envelopes) as h
    join unnest(p_keys, p_legacy_ids, p_envelopes, p_published_at) as g (legacy_key, legacy_id, envelope, published_at)
        on g.envelope = h.envelope
    cross join lateral (select convert_from(h.envelope, 'UTF8')::jsonb ->> 'producer' as producer) as d
    left join seapost.delivery_set_event as s
        on s.definition_id = p_definition_id and s.event_type = h.event_type and s.schema_version = h.schema_version
    left join lateral (
        (select f.digest from seapost.event as f where f.event_id = h.event_id limit 1)
        union all
        (select a.digest from seapost.archived_event as a where a.event_id = h.event_id limit 1)
        limit 1) as e on true
$$;
