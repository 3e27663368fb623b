-- Purpose: puts all schedules ahead by these seconds, or with null as far as the earliest next run, for
-- seapost.testing.
-- Returns the seconds; null if there is no run. No role is granted it.
-- Locks: the schedule rows.
-- Errors: none.
create or replace function seapost.schedule_advance(p_seconds double precision)
returns double precision
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_seconds constant double precision := coalesce(p_seconds, (
        select min(greatest(0, date_part('epoch', s.next_at - seapost.clock_now() - s.ahead) + 0.001))
        from seapost.schedule as s where s.removed_at is null));
begin
    update seapost.schedule as s set ahead = s.ahead + make_interval(secs => v_seconds) where s.removed_at is null;
    return v_seconds;
end $$;
