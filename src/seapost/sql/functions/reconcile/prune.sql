-- Purpose: deletes up to 100,000 of a destination's latest receipts that newer ones have superseded.
-- Locks: the rows deleted, SKIP LOCKED.
-- Errors: none.
create or replace function seapost.reconcile_prune(p_destination text)
returns void
language sql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
    delete from seapost.latest_receipt as d where d.ctid = any (array(
        select o.place
        from (values (false), (true)) as k (is_repeat)
        cross join lateral (
            select r.ctid as place from seapost.latest_receipt as r
            where r.destination = p_destination and r.is_repeat = k.is_repeat and r.acknowledged_at < (
                select max(n.acknowledged_at) from seapost.latest_receipt as n
                where n.destination = p_destination and n.is_repeat = k.is_repeat)
            limit 50000 for update skip locked) as o))
$$;
