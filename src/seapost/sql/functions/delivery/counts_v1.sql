-- Purpose: counts the rows that delivery_list_v3 has for these states, by state, type and aggregate kind. A row without
-- a state means that the counts are lower bounds. It returns no error text, so a dispatcher may call it (MET-08).
-- Locks: none.
-- Errors: those of delivery_list_v3.
create or replace function seapost.delivery_counts_v1(p_destination text, p_states text[], p_scan int)
returns table (state text, event_type text, aggregate_kind text, deliveries bigint)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
    select l.state, e.event_type, e.aggregate_kind, count(*)
    from seapost.delivery_list_v3(p_destination, p_states, null, null, null, null, null, false,
        '00000000-0000-0000-0000-000000000000', p_scan, 1000000) as l
    left join lateral (
        select e.event_type, e.aggregate_kind from seapost.event as e where e.event_id = l.event_id limit 1) as e on true
    group by 1, 2, 3
$$;
