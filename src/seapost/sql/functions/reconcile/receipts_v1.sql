-- Purpose: returns the next 1,000 receipts of a consumer or projection version, in event order.
-- Locks: none.
-- Errors: none.
create or replace function seapost.reconcile_receipts_v1(p_consumer text, p_projection_name text, p_projection_version text, p_after uuid)
returns table (event_id uuid, committed_at timestamptz, event_digest bytea, receipt_ref text, receipt_digest bytea, receipt_candidate bytea)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
    select i.event_id, i.committed_at, i.event_digest, i.receipt_ref, i.receipt_digest, i.receipt_candidate
    from seapost.inbox_receipt as i
    where i.event_id > p_after and i.consumer = coalesce((
        select v.receipt_key from seapost.projection_version as v
        where v.projection_name = p_projection_name and v.projection_version = p_projection_version), p_consumer)
    order by i.event_id limit 1000
$$;
