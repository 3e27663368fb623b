-- Purpose: on the partition of the past only, keeps out an event that has left: it is not new. Who appends it again is told by
-- outbox_compare whether it is the same (a replay) or another one under its name. Ordinary events never come here.
-- Locks: none.
-- Errors: SP002 the ID is at or below the horizon, so a repeat could not be recognized.
create or replace function seapost.retention_recognise()
returns trigger
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    if exists (select from seapost.archived_event as a where a.event_id = new.event_id) then
        return null;
    elsif tg_table_name like 'event%' and new.event_id <= (select h.event_id from seapost.outbox_horizon as h)
          and not exists (select from seapost.event as e where e.event_id = new.event_id) then
        raise exception using errcode = 'SP002', message = format('event id %s is older than the retention horizon', new.event_id),
            detail = 'it may have been appended before; a new event needs a new id';
    end if;
    return new;
end $$;
