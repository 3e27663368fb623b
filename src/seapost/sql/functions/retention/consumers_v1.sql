-- Purpose: lists the consumers that have receipts, with one index probe each.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_consumers_v1()
returns setof text
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
    with recursive names (consumer) as (
        select min(i.consumer) from seapost.inbox_receipt as i
        union all
        select (select min(i.consumer) from seapost.inbox_receipt as i where i.consumer > n.consumer) from names as n
        where n.consumer is not null)
    select n.consumer from names as n where n.consumer is not null
$$;
