-- Purpose: stores events and their deliveries in the caller's transaction, without committing. Takes canonical
-- envelopes and returns how many were new; exact duplicates are ignored. At every guard level, rejects envelopes that a
-- consumer could not decode (APP-01..05). It ships beside outbox_append_v2 because producers in other languages call
-- both.
-- Locks: those of outbox_append_prepared_v4.
-- Errors: SP001 no active delivery set, SP002 event ID stored with different content, SP003 event not in the active
-- delivery set, SP006 invalid envelope, SP007 incomplete set, SP013 invalid argument, SP024 backpressure; 40001 when a
-- REPEATABLE READ caller's snapshot is older than an activation.
create or replace function seapost.outbox_append_v1(p_envelopes bytea[])
returns int
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return seapost.outbox_append_v2(p_envelopes);
end $$;
