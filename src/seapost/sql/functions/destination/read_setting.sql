-- Purpose: returns a destination's settings, null if it has none. `ordered` and `paused_at` cannot change until commit.
-- Locks: the advisory lock "destination", shared.
-- Errors: none.
create or replace function seapost.destination_read_setting(p_destination text)
returns seapost.destination_setting
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    perform pg_advisory_xact_lock_shared(seapost.destination_lock_key(p_destination));
    return (select s from seapost.destination_setting as s where s.destination = p_destination);
end $$;
