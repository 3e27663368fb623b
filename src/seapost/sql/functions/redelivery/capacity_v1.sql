-- Purpose: how many more deliveries a job may queue for each of these destinations, or null without a backpressure
-- limit. Jobs fill at most half of a watermark, so that they do not make the application's appends fail. `p_heads_only`
-- ignores blocked deliveries, which cannot leave the queue until their quarantined head is redelivered. A destination
-- suspended for lost receipts has no limit, because nothing leaves its queue before the job ends.
-- Locks: none.
-- Errors: none.
create or replace function seapost.redelivery_capacity_v1(p_destinations text[], p_heads_only boolean default false)
returns bigint
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
    select min((b.watermark + 1) / 2
        - (select count(*) from seapost.delivery_lease as l where l.destination = b.destination)
        - case when p_heads_only and exists (select from seapost.destination_setting as s
                                             where s.destination = b.destination and s.ordered)
               then (select w.pending from seapost.destination_waiting(b.destination) as w)
               else seapost.destination_backlog(b.destination, (b.watermark + 1) / 2) end)
    from seapost.backpressure_limit as b
    where b.destination = any (p_destinations) and b.action <> 'off'
      and not exists (select from seapost.destination_setting as s
                      where s.destination = b.destination and s.ordered and s.receipts_lost_at is not null)
$$;
