-- Purpose: trigger that skips the insert of a purged event, which is not new. outbox_compare then determines whether
-- the append is a repeat or another event with the same ID. Only partitions that have lost events have this trigger.
-- With an argument, the partition may also take current events, which pass at once.
-- Locks: the stored event, FOR KEY SHARE, so that a concurrent deletion ends first or waits. Above READ COMMITTED also
-- the floor row, so that a snapshot from before a purge fails with 40001.
-- Errors: SP002 the ID is at or below the horizon of the outbox or of one of its consumers, so a repeat could not be
-- recognized.
create or replace function seapost.retention_recognise()
returns trigger
language plpgsql
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
as $$
begin
    if tg_nargs > 0 and substr(uuid_send(new.event_id), 1, 6)
            > substr(int8send((extract(epoch from seapost.clock_now()) * 1000)::bigint - 43200000), 3) then
        return new;  -- keep_days is at least 1
    elsif tg_table_name like 'event%' then
        perform from seapost.event as e where e.event_id = new.event_id for key share;
        if current_setting('transaction_isolation') <> 'read committed' then
            perform from seapost.source_floor as f where f.source_kind = 'event' for share;
        end if;
    end if;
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
