-- Purpose: destination_read_setting for a claim, to which every destination of a held database is paused (RTY-09).
-- A second query would slow each claim, so the first also asks whether the newest origin was written in this database.
-- Then it cannot be held.
-- Locks: the advisory lock "destination", shared.
-- Errors: none.
create or replace function seapost.delivery_read_setting(p_destination text)
returns seapost.destination_setting
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_read record;
    v_setting seapost.destination_setting;
begin
    if pg_advisory_xact_lock_shared(seapost.destination_lock_key(p_destination)) is not null then  -- PERFORM costs more
        select (select s from seapost.destination_setting as s where s.destination = p_destination) as setting,
            o.loaded_at = o.installed_at as is_native
        into v_read from seapost.database_origin as o order by o.loaded_at desc;  -- INTO needs no LIMIT
        if v_read.is_native then
            return v_read.setting;
        end if;
    end if;
    v_setting := seapost.destination_read_setting(p_destination);
    if seapost.database_hold() is not null then
        v_setting.paused_at := '-infinity';
    end if;
    return v_setting;
end $$;
