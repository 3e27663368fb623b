-- Purpose: returns those of the given events that are stored here with the same digest, and whose deliveries are all
-- acknowledged or retired. The first condition saves a function call for most events.
-- Locks: none.
-- Errors: none.
create or replace function seapost.archive_found(p_kind text, p_event_ids uuid[], p_event_digests bytea[])
returns table (
    event_id uuid, digest bytea, aggregate_revision bigint, definition_id int, producer text, event_type text,
    schema_version text, aggregate_kind text, aggregate_id text
)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
#variable_conflict use_column
begin
    if p_kind = 'accepted_event' then
        return query
        select e.event_id, e.digest, e.aggregate_revision, null::int, e.producer, e.event_type, e.schema_version,
            e.aggregate_kind, e.aggregate_id
        from unnest(p_event_ids, p_event_digests) as g (event_id, digest)
        join seapost.accepted_event as e on e.event_id = g.event_id and e.digest = g.digest;
        return;
    end if;
    return query
    select e.event_id, e.digest, e.aggregate_revision, e.definition_id,
        convert_from(e.envelope, 'UTF8')::json ->> 'producer', e.event_type, e.schema_version, e.aggregate_kind,
        e.aggregate_id
    from unnest(p_event_ids, p_event_digests) as g (event_id, digest)
    join seapost.event as e on e.event_id = g.event_id and e.digest = g.digest
    where not exists (
        select from seapost.delivery as d where d.event_id = e.event_id and not exists (
            select from seapost.delivery_acknowledgement as a
            where a.event_id = d.event_id and a.destination = d.destination offset 0)
        offset 0) or seapost.archive_is_finished(e.event_id);
end $$;
