-- Purpose: chooses and locks the next deliveries of the serial queue whose routes are `p_routes`, in the order of their
-- event IDs; null while another batch is leased, or its first delivery backs off or is quarantined. The batch ends at a
-- quota, and with a delivery that has failed, since the rest may well come back untried. A suspect goes alone, so that
-- a crash counts against its cause only. Batches shrink eightfold each time their deliveries come back so (ORD-02).
-- Locks: the advisory lock "line", without waiting; the chosen delivery_ready rows, SKIP LOCKED.
-- Errors: SP012 not READ COMMITTED: an older snapshot could miss the leases of the previous lock holder.
create or replace function seapost.line_choose(
    p_destination text, p_line text, p_routes int[], p_limit int, p_members int[], p_numbers int[], p_others int,
    out row_ids tid[], out event_ids uuid[]
)
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
begin
    if current_setting('transaction_isolation') <> 'read committed' then
        raise exception using errcode = 'SP012',
            message = 'the deliveries to a projection must be claimed in a READ COMMITTED transaction';
    end if;
    if not pg_try_advisory_xact_lock(hashtextextended('seapost.line/' || p_destination || '/' || p_line, 0)) then
        return;
    end if;
    -- A separate statement, so that its snapshot includes the commit of the lock's previous holder.
    perform from seapost.delivery_lease as l where l.destination = p_destination and l.tenant = p_line limit 1;
    if found then
        return;
    end if;
    with clock as materialized (select seapost.clock_now() as now),  -- read after the snapshot, so new rows are due
    stop as materialized (  -- in the same snapshot, because a redelivery moves it into the queue
        select q.event_id from seapost.line_quarantine as q
        where q.destination = p_destination and q.line = p_line order by 1 limit 1),
    front as (
        select r.* from unnest(p_routes) as m (member_id), unnest('{0,1,2,3}'::smallint[]) as s (standing)
        cross join lateral (
            select r.ctid as row_id, r.event_id, r.member_id, r.standing, r.attempt_count, r.suspect,
                r.attempt_count = 0 or r.available_at <= (select c.now from clock as c) as is_due
            from seapost.delivery_ready as r
            where r.member_id = m.member_id and r.standing = s.standing and not r.scheduled
              and (r.standing in (1, 2) or r.attempt_count = 0 or r.available_at <= (select c.now from clock as c))
            order by r.event_id limit p_limit) as r
        order by r.event_id limit p_limit),
    placed as (
        select f.*, row_number() over (order by f.event_id) as place,
            row_number() over (partition by f.member_id order by f.event_id)
                > coalesce(p_numbers[array_position(p_members, f.member_id)], p_others) as is_beyond_quota
        from front as f where (f.event_id > (table stop)) is not true)
    select array_agg(n.row_id order by n.place), array_agg(n.event_id order by n.place) into row_ids, event_ids
    from placed as n
    where n.place <= (
        select min(case
            when e.is_beyond_quota or not e.is_due then e.place - 1
            when e.suspect then greatest(1, e.place - 1)
            when e.standing in (1, 2) then e.place
            when e.standing = 0 then greatest(e.place, p_limit >> least(3 * e.attempt_count, 30))
            else p_limit end)
        from placed as e);
    -- A revision whose ID precedes that of an earlier revision has waited, and follows that one at once.
    perform from unnest(p_routes) as m (member_id) cross join lateral (
        select from seapost.delivery_ready as r where r.member_id = m.member_id and r.standing = 3 and not r.scheduled
        order by r.event_id limit 1) as r;
    if found then
        select row_ids || array_agg(w.row_id order by w.revision),
            event_ids || array_agg(w.event_id order by w.revision)
        into row_ids, event_ids
        from (select distinct w.* from unnest(event_ids) as e (event_id)
              cross join lateral seapost.ordering_key_of(e.event_id) as k
              cross join lateral (
                  select w.ctid as row_id, w.event_id, w.revision, w.standing, w.member_id, w.suspect
                  from seapost.delivery_ready as w
                  where w.destination = p_destination and w.order_key = k.order_key collate "C"
                    and w.revision > k.revision
                  order by w.revision limit 16) as w
              where w.standing = 3 and w.member_id = any (p_routes) and not w.suspect and w.event_id < e.event_id
                and w.event_id <> all (event_ids)
              order by w.revision limit p_limit) as w;
    end if;
    if (select count(*) from (select from seapost.delivery_ready as r where r.ctid = any (row_ids)
                              for update skip locked) as r) < cardinality(row_ids) then
        row_ids := null;  -- another transaction has one of them, which must not be overtaken
        event_ids := null;
    end if;
end $$;
