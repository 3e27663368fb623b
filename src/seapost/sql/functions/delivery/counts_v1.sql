-- Purpose: counts the rows that delivery_list_v3 has for these states, by state, type and aggregate kind. A row without
-- a state means that the counts are lower bounds. It returns no error text, so a dispatcher may call it (MET-08).
-- The events of a state are read in one pass over their index, which visits each page once (F83). The bounds let
-- PostgreSQL skip partitions. The row of the total stands for the events that have been purged.
-- Locks: none.
-- Errors: those of delivery_list_v3.
create or replace function seapost.delivery_counts_v1(p_destination text, p_states text[], p_scan int)
returns table (state text, event_type text, aggregate_kind text, deliveries bigint)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set jit = off
as $$
    select l.state, e.event_type, e.aggregate_kind, e.deliveries
    from (select l.state, array_agg(l.event_id order by l.event_id) as ids
          from seapost.delivery_list_v3(p_destination, p_states, null, null, null, null, null, false,
              '00000000-0000-0000-0000-000000000000', p_scan, 1000000, p_causes => false) as l
          group by l.state) as l
    cross join lateral (
        select e.event_type, e.aggregate_kind,
            case when grouping(e.event_type) = 0 then count(*) else cardinality(l.ids) - count(*) end as deliveries
        from seapost.event as e
        where e.event_id = any (l.ids) and e.event_id between l.ids[1] and l.ids[cardinality(l.ids)]
        group by rollup ((e.event_type, e.aggregate_kind))) as e
    where e.deliveries > 0
$$;
