-- Purpose: how many more deliveries a job may queue for each of these destinations, or null without a backpressure limit. Jobs
-- fill at most half of a watermark, so that they do not make the application's appends fail.
-- Locks: none.
-- Errors: none.
create or replace function seapost.redelivery_room_v1(p_destinations text[])
returns bigint
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
    select min((b.watermark + 1) / 2 - (
        select count(*) from (select from seapost.delivery_queue as w where w.destination = b.destination limit (b.watermark + 1) / 2) as c))
    from seapost.backpressure_limit as b where b.destination = any (p_destinations) and b.action <> 'off'
$$;
