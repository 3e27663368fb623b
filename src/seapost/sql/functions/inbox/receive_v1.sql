-- Purpose: writes a receipt for each new event in the consumer's transaction, and returns the original receipts of
-- duplicates. Events absent from the result are new and must be applied in the same transaction. 'conflict' means that
-- the event ID is stored with different content; nothing is written for it (DLV-14, DLV-20). An event without a receipt
-- at or below the consumer's horizon is a 'conflict' with an empty digest, unless it is stored here (RET-10).
-- Locks: the inserted receipts, in event order; a concurrent duplicate waits for the commit.
-- Errors: SP013 invalid argument.
create or replace function seapost.inbox_receive_v1(
    p_consumer text, p_event_ids uuid[], p_event_digests bytea[], p_receipt_refs text[], p_receipt_candidates bytea[]
)
returns table (
    event_id uuid, result text, receipt_ref text, receipt_candidate bytea, committed_at timestamptz, event_digest bytea
)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
#variable_conflict use_column
declare
    v_new uuid[];
begin
    p_event_ids := seapost.delivery_checked_ids(p_consumer, p_event_ids, cardinality(p_event_digests),
        cardinality(p_receipt_refs), cardinality(p_receipt_candidates));
    with written as (
        insert into seapost.inbox_receipt (event_id, committed_at, event_digest, consumer,
            receipt_ref, receipt_candidate, destination, event_type, schema_version)
        select g.event_id, now(), g.event_digest, p_consumer,
            c.receipt_ref, c.receipt_candidate, c.destination, c.event_type, c.schema_version
        from unnest(p_event_ids, p_event_digests, p_receipt_refs, p_receipt_candidates)
            as g (event_id, event_digest, receipt_ref, receipt_candidate)
        cross join seapost.inbox_compact(p_consumer, g.event_id, g.event_digest, g.receipt_ref, g.receipt_candidate)
            as c
        where ((g.event_id <= (select h.event_id from seapost.inbox_horizon as h where h.consumer = p_consumer))
               is not true or seapost.retention_keeps_receipts(g.event_id))
          and not exists (  -- in the horizon's snapshot: ON CONFLICT would miss a receipt that has just expired
              select from seapost.inbox_receipt as k where k.consumer = p_consumer and k.event_id = g.event_id offset 0)
        order by g.event_id
        on conflict (consumer, event_id) do nothing
        returning event_id)
    select array_agg(w.event_id) into v_new from written as w;
    if coalesce(cardinality(v_new), 0) < cardinality(p_event_ids) then
        if (select count(distinct e) from unnest(p_event_ids) as e) < cardinality(p_event_ids) then
            raise exception using errcode = 'SP013', message = 'p_event_ids must not contain duplicates';
        end if;
        perform seapost.durability_barrier();
        return query
        select g.event_id, case when i.event_digest = g.event_digest then 'duplicate' else 'conflict' end,
            coalesce(i.receipt_ref, ''), coalesce(i.receipt_candidate, ''), coalesce(i.committed_at, now()),
            coalesce(i.event_digest, '')
        from unnest(p_event_ids, p_event_digests) as g (event_id, event_digest)
        left join lateral (  -- LIMIT forces one probe per event; a join planned on an empty table would scan it
            select i.*, decode(i.event_envelope_sha256, 'hex') as event_digest
            from seapost.inbox_receipts as i
            where i.consumer = p_consumer and i.event_id = g.event_id limit 1) as i on true
        where g.event_id <> all (coalesce(v_new, '{}'));
    end if;
end $$;
