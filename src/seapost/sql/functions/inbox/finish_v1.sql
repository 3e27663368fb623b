-- Purpose: ends the transaction's work after inbox_begin_v1: writes the receipts of the events whose handlers completed
-- and allows COMMIT. It fails in any other transaction, so no receipt is written for work that a handler rolled back.
-- The commit is synchronous regardless of the session's setting. Returns the committed_at of the receipts.
-- Locks: those of inbox_record_v1.
-- Errors: SP013 when inbox_begin_v1 did not run in this transaction; those of inbox_record_v1.
create or replace function seapost.inbox_finish_v1(
    p_consumer text, p_event_ids uuid[], p_event_digests bytea[], p_receipt_refs text[], p_receipt_candidates bytea[]
)
returns timestamptz
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_guard refcursor := 'seapost_commit_guard';
begin
    begin
        close v_guard;
    exception when invalid_cursor_name then
        raise exception using errcode = 'SP013',
            message = 'inbox_finish_v1 must run in the transaction of inbox_begin_v1',
            detail = 'a handler may have rolled that transaction back';
    end;
    if current_setting('synchronous_commit') = 'off' then
        perform set_config('synchronous_commit', 'on', true);
    end if;
    if cardinality(p_event_ids) = 0 then
        return now();
    end if;
    if current_setting('client_min_messages') = 'error' then  -- otherwise the receipts are barrier enough
        perform seapost.durability_barrier();
    end if;
    return seapost.inbox_record_v1(p_consumer, p_event_ids, p_event_digests, p_receipt_refs, p_receipt_candidates);
end $$;
