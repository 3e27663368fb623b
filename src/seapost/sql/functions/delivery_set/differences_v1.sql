-- Purpose: delivery_set_differences_v2 without the kind `removed`.
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_set_differences_v1()
returns table (
    kind text, destination text, event_type text, schema_version text, since timestamptz, needs_replay boolean,
    replay_since timestamptz, events int
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select d.kind, d.destination, d.event_type, d.schema_version, d.since, d.needs_replay, d.replay_since, d.events
    from seapost.delivery_set_differences_v2() as d where d.kind <> 'removed'
$$;
