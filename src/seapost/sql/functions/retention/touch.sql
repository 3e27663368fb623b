-- Purpose: trigger on the partitions that a retention run is scanning. It records each event that gets a new row, so
-- that the purge accounts for that row (RET-09). Newer partitions do not have this trigger, so it costs current events
-- nothing.
-- Locks: none beyond the row it inserts.
-- Errors: none.
create or replace function seapost.retention_touch()
returns trigger
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    insert into seapost.retention_touch (source_kind, event_id) values (tg_argv[0], new.event_id);
    return null;
end $$;
