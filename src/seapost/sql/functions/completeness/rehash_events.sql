-- Purpose: counts the events whose columns differ from their envelope, or whose envelope is not valid JSON.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_rehash_events()
returns bigint
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select (select count(*) from seapost.event as e
            where not seapost.outbox_columns_match(e.envelope, e.event_id, e.event_type, e.schema_version,
                e.aggregate_kind, e.aggregate_id, e.aggregate_revision, e.occurred_at, null))
        + (select count(*) from seapost.accepted_event as a
           where not seapost.outbox_columns_match(a.envelope, a.event_id, a.event_type, a.schema_version,
               a.aggregate_kind, a.aggregate_id, a.aggregate_revision, null, a.producer))
$$;
