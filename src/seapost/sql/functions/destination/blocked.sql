-- Purpose: for destination_held, the blocked deliveries among the first 100,000 that have an ordering or limit key, and
-- the age of the oldest. In the order of many keys each row is on another page, so it reads as delivery_scheduled does.
-- Locks: none.
-- Errors: none.
create or replace function seapost.destination_blocked(p_destination text, out number bigint, out oldest timestamptz)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = on
set enable_sort = off
set plan_cache_mode = force_custom_plan
set jit = off
as $$
declare
    v_last constant text collate "C" := (
        select r.order_key from seapost.delivery_ready as r
        where r.destination = p_destination and r.order_key is not null order by r.order_key offset 99999 limit 1);
begin
    select count(*), min(c.created_at) into number, oldest
    from (select r.created_at, r.blocked, r.scheduled from seapost.delivery_ready as r
          where r.destination = p_destination and r.order_key is not null and (v_last is null or r.order_key < v_last)
          union all
          (select r.created_at, r.blocked, r.scheduled from seapost.delivery_ready as r
           where r.destination = p_destination and r.order_key = v_last order by r.revision, r.event_id limit 100000)
          limit 100000) as c
    where c.blocked and not c.scheduled;
end $$;
