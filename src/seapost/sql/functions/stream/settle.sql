-- Purpose: records that destinations are not owed the events that this database took before their routes: all those of
-- `p_stream`, and those of any stream that a replay has sent, because its job may be deleted.
-- Locks: the stream_taken rows.
-- Errors: none.
create or replace function seapost.stream_settle(p_stream text)
returns void
language sql
set search_path = pg_catalog, pg_temp
set jit = off
as $$
    update seapost.stream_taken as t set settled = t.settled || m.destinations
    from (select m.stream, m.kind, m.definition_id, array_agg(m.destination) as destinations
          from seapost.stream_missed as m where m.stream = p_stream or m.is_replayed group by 1, 2, 3) as m
    where (t.stream, t.kind, t.definition_id) = (m.stream, m.kind, m.definition_id)
$$;
