-- Purpose: returns the partitions of a table in order. A null bound is unbounded.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_partitions(p_table text)
returns table (partition_name text, low uuid, high uuid, size_bytes bigint, row_estimate bigint)
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select c.relname::text, b.low, b.high, pg_relation_size(c.oid), greatest(c.reltuples, 0)::bigint
    from pg_inherits as i
    join pg_class as c on c.oid = i.inhrelid
    cross join lateral (select pg_get_expr(c.relpartbound, c.oid) as bound) as e
    cross join lateral (select substring(e.bound from 'FROM \(''([0-9a-f-]{36})''\)')::uuid as low,
                               substring(e.bound from 'TO \(''([0-9a-f-]{36})''\)')::uuid as high) as b
    where i.inhparent = (
        select p.oid from pg_class as p where p.relnamespace = 'seapost'::regnamespace and p.relname = p_table)
    order by b.low nulls first
$$;
