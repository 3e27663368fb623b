-- Purpose: what a reconciliation needs to know about a destination, and the outbox's horizon.
-- Locks: none.
-- Errors: none.
create or replace function seapost.reconcile_state_v1(
    p_destination text, out is_ordered boolean, out is_lost boolean, out last_unknown_event_id uuid, out horizon uuid
)
returns record
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select coalesce(s.ordered, false), s.receipts_lost_at is not null, s.last_unknown_event_id,
        (select h.event_id from seapost.outbox_horizon as h)
    from (select) as o left join seapost.destination_setting as s on s.destination = p_destination
$$;
