-- Purpose: returns the highest event below `p_before` (null: no limit) whose receipt retention_expire_receipts_v1 would
-- delete, given no exemption, or null if there is none.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_expirable_v1(p_consumer text, p_expiry timestamptz, p_before uuid)
returns uuid
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
    select i.event_id from seapost.inbox_receipt as i
    where i.consumer = p_consumer and i.event_id < least(seapost.archive_border(p_expiry), p_before)
      and i.committed_at < p_expiry
      and not exists (select from seapost.event as e where e.event_id = i.event_id offset 0)
    order by i.event_id desc limit 1
$$;
