-- Purpose: trigger that refuses a new projection version, or active routes to one, while events are being deleted.
-- Locks: none.
-- Errors: SP060.
create or replace function seapost.guard_projection_history()
returns trigger
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_name text;
begin
    if not (select s.deletes from seapost.retention_setting as s) then
        return new;
    elsif tg_table_name = 'projection_version' then
        v_name := new.projection_name;
    else
        select min(m.projection_name) into v_name from seapost.delivery_set_member as m
        where m.definition_id = new.definition_id;
    end if;
    if v_name is not null then
        raise exception using errcode = 'SP060', message = format(
            'projection %s needs the history of its events, but database %s deletes it; remove '
            'maintenance.delete_after_days from every process, then run '
            '`seapost retention set --keep-days 90 --receipt-days 180` there. To archive old events instead, set '
            'maintenance.archive_to and keep_days, and run `seapost maintain` daily',
            v_name, current_database());
    end if;
    return new;
end $$;
