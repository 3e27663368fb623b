-- Purpose: returns the event IDs at or above a bound in any of a source's tables, from their indexes. A null limit
-- returns all.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_beyond(p_source_kind text, p_border uuid, p_limit int)
returns uuid[]
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
declare
    v_rows constant text := (
        select string_agg(format('(select event_id from seapost.%I where event_id >= $1 order by 1 limit $2)', t.name),
            ' union ')
        from unnest(seapost.retention_tables(p_source_kind)) as t (name));
    v_event_ids uuid[];
begin
    execute format('select array(%s)', v_rows) into v_event_ids using p_border, p_limit;
    return v_event_ids;
end $$;
