-- Purpose: counts the events whose columns differ from their envelope, or whose envelope is not valid JSON.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_rehash_events()
returns bigint
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select count(*)
    from (select e.event_id, e.event_type, e.schema_version, e.aggregate_kind, e.aggregate_id, e.aggregate_revision,
              e.envelope, null as producer,
              to_char(e.occurred_at at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"') as occurred_at
          from seapost.event as e
          union all
          select a.event_id, a.event_type, a.schema_version, a.aggregate_kind, a.aggregate_id,
              a.aggregate_revision, a.envelope, a.producer, null
          from seapost.accepted_event as a) as s
    -- OFFSET 0 parses each envelope only once.
    cross join lateral (select seapost.completeness_document(s.envelope) as document offset 0) as d
    where (d.document ->> 'eventId', d.document ->> 'eventType', d.document ->> 'eventSchemaVersion',
           d.document #>> '{aggregate,kind}', d.document #>> '{aggregate,id}', d.document #>> '{aggregate,revision}')
          is distinct from
          (s.event_id::text, s.event_type, s.schema_version,
           s.aggregate_kind, s.aggregate_id, s.aggregate_revision::text)
       or d.document ->> 'producer' <> s.producer
       -- Skips leap seconds, which timestamptz normalizes.
       or (d.document ->> 'occurredAt' <> s.occurred_at and seapost.outbox_is_timestamp(d.document ->> 'occurredAt'))
$$;
