-- Purpose: writes the receipts of events that inbox_meet_v1 locked in this transaction, and returns their committed_at.
-- The whole call fails if an event already has a receipt. For projections, also updates the checksums that completeness
-- proofs use.
-- Locks: the inserted receipts, in event order; this session's checksum row.
-- Errors: SP013 invalid argument; 23505 when an event already has a receipt.
create or replace function seapost.inbox_record_v1(
    p_consumer text, p_event_ids uuid[], p_event_digests bytea[], p_receipt_refs text[], p_receipt_candidates bytea[]
)
returns timestamptz
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan  -- otherwise calls with short arrays are replanned every time
as $$
begin
    p_event_ids := seapost.delivery_checked_ids(p_consumer, p_event_ids, cardinality(p_event_digests),
        cardinality(p_receipt_refs), cardinality(p_receipt_candidates));
    insert into seapost.inbox_receipt (event_id, committed_at, event_digest, consumer,
        receipt_ref, receipt_candidate, destination, event_type, schema_version)
    select g.event_id, now(), g.event_digest, p_consumer,
        c.receipt_ref, c.receipt_candidate, c.destination, c.event_type, c.schema_version
    from unnest(p_event_ids, p_event_digests, p_receipt_refs, p_receipt_candidates)
        as g (event_id, event_digest, receipt_ref, receipt_candidate)
    cross join seapost.inbox_compact(p_consumer, g.event_id, g.event_digest, g.receipt_ref, g.receipt_candidate) as c
    order by g.event_id;
    -- A statement of its own, which an inbox without a projection does not have to start.
    if exists (select from seapost.projection_version as v where v.receipt_key = p_consumer and v.counts_receipts) then
        insert into seapost.projection_written_sum as s (fact, fact_key, slot, row_count, hash_sum)
        select 'receipt', p_consumer, pg_backend_pid() % 64, count(*), sum(
            hash_record_extended(row (w.event_id, w.committed_at, w.event_digest, w.receipt_ref, w.receipt_digest), 1))
        from unnest(p_event_ids) as g (event_id)
        cross join lateral (  -- LIMIT forces one probe per event
            select i.* from seapost.inbox_receipt as i
            where i.consumer = p_consumer and i.event_id = g.event_id limit 1) as w
        having count(*) > 0
        on conflict (fact, fact_key, slot) do update
        set row_count = s.row_count + excluded.row_count, hash_sum = s.hash_sum + excluded.hash_sum;
    end if;
    return now();
end $$;
