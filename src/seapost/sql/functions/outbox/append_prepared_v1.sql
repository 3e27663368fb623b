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
set plan_cache_mode = force_generic_plan
as $$
begin
    if p_envelopes is null or array_ndims(p_envelopes) > 1 or cardinality(p_envelopes) > 10000 then
        raise exception using errcode = 'SP013', message = 'p_envelopes must be an array of at most 10000 envelopes';
    elsif cardinality(p_generated) <> cardinality(p_envelopes) then
        raise exception using errcode = 'SP013', message = 'p_generated must have one element for each envelope';
    end if;
    if pg_advisory_xact_lock_shared(seapost.delivery_set_lock_key()) is null then
        null;  -- unreachable; an expression costs a third of PERFORM, which starts an executor
    end if;
    if cardinality(p_envelopes) = 1 and current_setting('transaction_isolation') = 'read committed' then
        if seapost.outbox_append_one(p_envelopes[1]) then
            return 1;
        end if;
    end if;
    return seapost.outbox_append_many(p_envelopes, p_generated, null);
end $$;
