-- Purpose: like outbox_append_prepared_v1, with two additions. Bit 4 of `p_generated` assigns the aggregate's next
-- revision. `p_not_before` is null, or has for each envelope null or the earliest time to deliver it (KEY-07, DLY-01).
-- Locks: those of outbox_append_prepared_v1, then those of outbox_assign_revisions.
-- Errors: those of outbox_append_prepared_v1 and outbox_assign_revisions.
create or replace function seapost.outbox_append_prepared_v2(
    p_envelopes bytea[], p_generated int[], p_not_before timestamptz[]
)
returns int
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    -- Version 4 ignores bit 4 of `p_generated` unless it gets an array of times.
    return seapost.outbox_append_prepared_v4(p_envelopes, p_generated,
        coalesce(p_not_before, array_fill(null::timestamptz, array[coalesce(cardinality(p_envelopes), 0)])),
        null, null, null, null);
end $$;
