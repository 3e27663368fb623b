-- Purpose: the part of a claim that concerns the destination's serial queues. It returns the next batch of one serial
-- queue, in order, or else `members`, which the rest of the claim must pass over. Then `row_ids` is null if another
-- route may have deliveries, and empty if not. A serial queue's suspects keep their position, and its probe is its
-- first delivery (ORD-02).
-- Locks: those of line_choose.
-- Errors: those of line_choose.
create or replace function seapost.line_claim(
    p_destination text, p_limit int, p_suspects boolean, p_unfailed boolean, p_members int[], p_numbers int[],
    p_others int, out line text, out row_ids tid[], out event_ids uuid[], out members int[]
)
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_line record;
begin
    for v_line in  -- with all its routes, since any of them may get a delivery before the next statement
        select m.line, array_agg(m.member_id) as members, count(r.event_id) > 0 as has_deliveries
        from seapost.line_members as m
        left join lateral (
            select r.event_id from seapost.delivery_ready as r
            where r.member_id = m.member_id and r.standing is not null and not r.scheduled
            order by r.standing, r.event_id limit 1) as r on true
        where m.destination = p_destination group by m.line order by random()
    loop
        members := members || v_line.members;
        continue when p_suspects or not v_line.has_deliveries;
        select * into row_ids, event_ids from seapost.line_choose(
            p_destination, v_line.line, v_line.members, p_limit, p_members, p_numbers, coalesce(p_others, p_limit));
        if row_ids is not null then
            line := v_line.line;
            return;
        end if;
    end loop;
    if members is not null and (p_unfailed or not exists (
        select from seapost.delivery_set_member as m
        left join lateral (
            select r.event_id from seapost.delivery_ready as r
            where r.member_id = m.member_id and r.standing is not null and not r.scheduled
            order by r.standing, r.event_id limit 1) as r on true
        where m.destination = p_destination and m.mandatory and m.member_id <> all (members)
          and (r.event_id is not null or m.projection_name is null))) then  -- the index lacks a plain route's rows
        row_ids := '{}';
    end if;
end $$;
