-- Purpose: before a claim, unblocks the ticks whose turn has come. They keep their place in the queue, so it returns
-- null instead of `p_low` if there are any (PER-01).
-- Locks: their delivery_ready rows, SKIP LOCKED.
-- Errors: none.
create or replace function seapost.schedule_release(p_destination text, p_low timestamptz[], p_moment timestamptz)
returns timestamptz[]
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_next constant uuid[] := seapost.schedule_next(p_destination, p_moment);
begin
    if v_next = '{}' then
        return p_low;
    end if;
    update seapost.delivery_ready as u set blocked = false, order_key = null, revision = null
    where u.ctid = any (array(select r.ctid from seapost.delivery_ready as r
                              where r.event_id = any (v_next) and r.destination = p_destination
                              for update skip locked));
    return null;
end $$;
