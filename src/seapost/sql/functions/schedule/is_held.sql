-- Purpose: whether the tick that has a schedule's turn still holds the others. It does while it is leased. If it has
-- lost its dispatcher and is about to be claimed again, it does too, since a remote inbox may still run it (PER-01).
-- Locks: none.
-- Errors: none.
create or replace function seapost.schedule_is_held(p_turn seapost.schedule_turn, p_moment timestamptz)
returns boolean
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
begin
    return p_turn.held_until > p_moment and exists (
        select from seapost.delivery_lease as l
        where l.event_id = p_turn.event_id and l.destination = p_turn.destination
        union all
        select from (select r.* from seapost.delivery_ready as r  -- OFFSET 0 makes it probe the primary key
                     where r.event_id = p_turn.event_id and r.destination = p_turn.destination offset 0) as r
        where not r.blocked and r.available_at <= p_moment + interval '10 seconds' and (r.lost_count = 1 or (
            select f.failure like 'none may_have_applied%' from seapost.delivery_attempt_start as s
            join seapost.delivery_attempt_finish as f on f.event_id = s.event_id and f.attempt_id = s.attempt_id
            where s.event_id = r.event_id and s.destination = r.destination order by s.attempt_number desc limit 1)));
end $$;
