-- Purpose: returns what delivery_acknowledgement stores for a receipt reference: null for the default one, which
-- outbox_deliveries and archive_read_v1 rebuild. A missing reference fails the column's check. To let the planner
-- inline it, the function is one expression with no search_path setting.
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_stored_reference(p_destination text, p_event_id uuid, p_receipt_ref text)
returns text
language sql
immutable
as $$
    select nullif(coalesce(p_receipt_ref, ''), p_destination || ':' || p_event_id::text)
$$;
