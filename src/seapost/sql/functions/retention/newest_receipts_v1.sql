-- Purpose: the events of a consumer's newest 10,000 receipts, by which maintenance notices a producer that it does not
-- know (RET-10).
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_newest_receipts_v1(p_consumer text)
returns uuid[]
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select array(select i.event_id from seapost.inbox_receipt as i where i.consumer = p_consumer
                 order by i.event_id desc limit 10000)
$$;
