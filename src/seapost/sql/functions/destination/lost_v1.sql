-- Purpose: returns the queued or leased delivery that has been lost most often in a row, if that is at least twice and
-- its last attempt ended with an expired lease. It examines up to 1,000 suspects of either kind.
-- Locks: none.
-- Errors: none.
create or replace function seapost.destination_lost_v1(p_destination text)
returns table (event_id uuid, event_type text, lost_count int)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set jit = off
as $$
    select c.event_id, (select m.event_type from seapost.delivery_set_member as m where m.member_id = c.member_id),
        c.lost_count
    from ((select l.event_id, l.member_id, l.lost_count
           from seapost.delivery_lease as l where l.destination = p_destination and l.lost_count > 0 limit 1000)
          union all
          (select r.event_id, r.member_id, r.lost_count from seapost.delivery_ready as r
           where r.destination = p_destination and r.suspect and not r.blocked and not r.scheduled limit 1000)) as c
    where c.lost_count >= 2 and (
        select f.outcome = 4 from seapost.delivery_attempt_start as s
        join seapost.delivery_attempt_finish as f on f.event_id = c.event_id and f.attempt_id = s.attempt_id
        where s.event_id = c.event_id and s.destination = p_destination
          and seapost.delivery_release_kind(f.error_code, f.error_ref, f.failure) is null
        order by s.attempt_id desc limit 1)
    order by c.lost_count desc, c.event_id limit 1
$$;
