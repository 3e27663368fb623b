-- Purpose: looks up one receipt. Returns found, not_found, or conflicting if it differs from the expected identity.
-- Receipts cannot be listed (AMB-44).
-- Locks: none.
-- Errors: none.
create or replace function seapost.inbox_read_v1(
    p_consumer text, p_event_id uuid, p_event_digest bytea, p_receipt_ref text, p_receipt_digest bytea
)
returns table (result text, receipt_ref text, receipt_candidate bytea, committed_at timestamptz)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
as $$
declare
    v_stored record;
begin
    select i.* into v_stored from seapost.inbox_receipts as i
    where i.consumer = p_consumer and i.event_id = p_event_id;
    if not found then
        return query select 'not_found', null::text, null::bytea, null::timestamptz;
    elsif (v_stored.event_envelope_sha256, v_stored.receipt_ref, v_stored.receipt_digest)
          is distinct from (encode(p_event_digest, 'hex'), p_receipt_ref, encode(p_receipt_digest, 'hex')) then
        return query select 'conflicting', null::text, null::bytea, null::timestamptz;
    else
        return query select 'found', v_stored.receipt_ref, v_stored.receipt_candidate, v_stored.committed_at;
    end if;
end $$;
