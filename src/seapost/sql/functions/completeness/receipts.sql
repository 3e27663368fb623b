-- Purpose: returns the count of a projection version's receipts, the set digest of their events, and whether they match
-- the checksums recorded on insert. If the digest equals the source's, both anti-joins are empty. The state is
-- `not_counted` for a version whose first receipts predate those checksums.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_receipts(p_key text)
returns table (member_count bigint, set_digest text, state text)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_is_counted constant boolean := (
        select bool_and(v.counts_receipts) from seapost.projection_version as v where v.receipt_key = p_key);
begin
    return query  -- RETURN QUERY allows a parallel plan
    select count(*),
        seapost.completeness_set_digest(count(*),
            sum(hash_record_extended(row (i.event_id, i.event_digest), 1)),
            sum(hash_record_extended(row (i.event_id, i.event_digest), 2))),
        seapost.completeness_written('receipt', p_key, v_is_counted, count(*),
            sum(hash_record_extended(
                row (i.event_id, i.committed_at, i.event_digest, i.receipt_ref, i.receipt_digest), 1)))
    from seapost.inbox_receipt as i
    where i.consumer = p_key;
end $$;
