-- Purpose: the first event that a version's serial queue has yet to deliver, and that must not be overtaken; or null
-- (ORD-02).
-- Locks: none.
-- Errors: none.
create or replace function seapost.line_first(p_name text, p_version text)
returns uuid
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set jit = off
as $$
begin
    return (
        select d.event_id from seapost.line_members as m
        cross join lateral (
            select r.event_id from unnest('{0,1,2}'::smallint[]) as s (standing)
            cross join lateral (
                select r.event_id from seapost.delivery_ready as r
                where r.member_id = m.member_id and r.standing = s.standing and not r.scheduled
                order by r.event_id limit 1) as r
            union all
            select l.event_id from seapost.delivery_lease as l
            where l.destination = m.destination and l.tenant = m.line
            union all
            select q.event_id from seapost.line_quarantine as q
            where q.destination = m.destination and q.line = m.line) as d
        where m.line = p_name || '@' || p_version order by 1 limit 1);
end $$;
