-- Purpose: for delivery_list_v3, up to `p_scan` queued deliveries among which are the next ones that match. If later
-- ones may match too, `examined_to` is the ID to continue after.
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_waiting_window(
    p_destination text, p_states text[], p_type text, p_attempts_min int, p_after uuid, p_scan int,
    out event_ids uuid[], out examined_to uuid
)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set plan_cache_mode = force_custom_plan
set jit = off
as $$
declare
    v_members constant int[] := array(
        select m.member_id from seapost.delivery_set_member as m where m.destination = p_destination
          and seapost.outbox_is_named(to_jsonb(array[p_type]), m.event_type, null) is not false);
begin
    -- A short queue is read from the destination's own indexes, however long the others are.
    event_ids := array(
        (select r.event_id from seapost.delivery_ready as r
         where p_states && '{pending,retrying}' and r.destination = p_destination and not r.blocked and not r.scheduled
         order by r.suspect, r.lane, r.available_at limit p_scan + 1)
        union all
        (select seapost.delivery_scheduled(p_destination, p_scan + 1) where p_states && '{pending,scheduled}')
        union all
        (select r.event_id from seapost.delivery_ready as r
         where 'blocked' = any (p_states) and r.destination = p_destination and r.order_key is not null
         order by r.order_key limit p_scan + 1)
        limit p_scan + 1);
    if cardinality(event_ids) > p_scan then  -- a long one from a window of the primary key
        event_ids := array(
            select r.event_id
            from (select r.* from seapost.delivery_ready as r
                  where r.event_id > p_after and r.destination = p_destination
                  order by r.event_id limit 5 * p_scan) as r
            where r.attempt_count >= p_attempts_min and (p_type is null or r.member_id = any (v_members))
              and case when r.scheduled then p_states && '{pending,scheduled}'
                       when r.blocked then 'blocked' = any (p_states)
                       else 'pending' = any (p_states) or r.attempt_count > 0 and 'retrying' = any (p_states) end
            order by r.event_id limit p_scan);
        examined_to := coalesce(event_ids[p_scan], (
            select r.event_id from seapost.delivery_ready as r
            where r.event_id > p_after and r.destination = p_destination
            order by r.event_id offset 5 * p_scan - 1 limit 1));
    end if;
end $$;
