-- Purpose: locks events for the consumer's transaction and returns the original receipts of duplicates, like
-- inbox_receive_v1. Events absent from the result are new: apply them and call inbox_record_v1 in the same transaction
-- (DLV-14, DLV-20). An event without a receipt at or below the consumer's horizon is a 'conflict' with an empty digest
-- unless it is stored here (RET-10).
-- Locks: an advisory lock per consumer and event, in key order, to the end of the transaction. A concurrent duplicate
-- waits for the commit and then sees the receipt, because a separate statement reads it.
-- Errors: SP013 invalid argument.
create or replace function seapost.inbox_meet_v1(p_consumer text, p_event_ids uuid[], p_event_digests bytea[])
returns table (
    event_id uuid, result text, receipt_ref text, receipt_candidate bytea, committed_at timestamptz, event_digest bytea
)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan  -- otherwise calls with short arrays are replanned every time
as $$
#variable_conflict use_column
begin
    p_event_ids := seapost.delivery_checked_ids(p_consumer, p_event_ids, cardinality(p_event_digests));
    perform pg_advisory_xact_lock(k.key)  -- volatile, so it runs after the sort
    from (select hashtextextended('seapost.inbox/' || p_consumer || '/' || e, 0) as key
          from unnest(p_event_ids) as e) as k order by k.key;
    return query
    select g.event_id, case when i.event_digest = g.event_digest then 'duplicate' else 'conflict' end,
        coalesce(i.receipt_ref, ''), coalesce(i.receipt_candidate, ''), coalesce(i.committed_at, now()),
        coalesce(i.event_digest, '')
    from unnest(p_event_ids, p_event_digests) as g (event_id, event_digest)
    left join lateral (  -- LIMIT forces one probe per event; a join planned on an empty table would scan it
        select i.*, decode(i.event_envelope_sha256, 'hex') as event_digest
        from seapost.inbox_receipts as i
        where i.consumer = p_consumer and i.event_id = g.event_id limit 1) as i on true
    where i.event_id is not null or g.event_id <= (
        select h.event_id from seapost.inbox_horizon as h where h.consumer = p_consumer) is true  -- null would go on
        and not seapost.retention_keeps_receipts(g.event_id);
    if found then
        perform seapost.durability_barrier();
    end if;
end $$;
