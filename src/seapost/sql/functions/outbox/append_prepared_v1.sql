-- Purpose: like outbox_append_v1, for client libraries that fully validate their envelopes: guard level lean rechecks
-- only the header fields. `p_generated` is null, or has a bit mask per envelope of the fields that the library
-- generated (1 occurredAt, 2 correlation.traceparent); a repeated append may differ in those. Deliveries are counted
-- once, on insert, which suffices because they are immutable (SET-31, REF-04).
-- Locks: the advisory lock "delivery set", shared, to the end of the caller's transaction, so that an activation waits
-- for running appends and none uses a retired delivery set; the inserted rows.
-- Errors: SP001 no active delivery set, SP002 event ID stored with different content, SP003 event not in the active
-- delivery set, SP006 invalid envelope, SP007 incomplete set, SP013 invalid argument, SP024 backpressure; 40001 when a
-- REPEATABLE READ caller's snapshot is older than an activation.
create or replace function seapost.outbox_append_prepared_v1(p_envelopes bytea[], p_generated int[] default null)
returns int
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return seapost.outbox_append_prepared_v4(p_envelopes, p_generated, null, null, null, null, null);
end $$;
