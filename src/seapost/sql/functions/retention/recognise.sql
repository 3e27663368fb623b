-- Purpose: trigger that skips the insert of a purged event, which is not new. outbox_compare then determines whether
-- the append is a repeat or another event with the same ID. Only the oldest partition has this trigger, so current
-- events do not fire it.
-- Locks: none.
-- Errors: SP002 the ID is at or below the horizon of the outbox or of one of its consumers, so a repeat could not be
-- recognized.
create or replace function seapost.retention_recognise()
returns trigger
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    if exists (select from seapost.archived_event as a where a.event_id = new.event_id) then
        return null;
    elsif tg_table_name not like 'event%' then
        return new;
    elsif (new.event_id <= (select h.event_id from seapost.outbox_horizon as h) or exists (
            select from seapost.delivery_set_member as m
            where (m.definition_id, m.event_type, m.schema_version) = (new.definition_id, new.event_type,
                new.schema_version)
              and m.mandatory and seapost.retention_is_expired(m.member_id, new.event_id)))
          and not exists (select from seapost.event as e where e.event_id = new.event_id) then
        raise exception using errcode = 'SP002',
            message = format('event id %s is older than the retention horizon', new.event_id),
            detail = 'it may have been appended before; a new event needs a new id';
    end if;
    return new;
end $$;
