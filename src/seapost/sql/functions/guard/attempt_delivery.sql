-- Purpose: at guard level strict, checks that an attempt belongs to a delivery or to a replay. A foreign key cannot
-- reference either of two tables.
-- Locks: none.
-- Errors: 23503.
create or replace function seapost.guard_attempt_delivery()
returns trigger
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
begin
    if not exists (select from seapost.delivery as d
                   where d.event_id = new.event_id and d.destination = new.destination) then
        if not exists (select from seapost.delivery_generation as g
                       where g.event_id = new.event_id and g.destination = new.destination) then
            raise exception using errcode = '23503', constraint = 'start_delivery',
                message = 'an attempt must belong to a delivery',
                detail = format('event %s, destination %s', new.event_id, new.destination);
        end if;
    end if;
    return null;
end $$;
