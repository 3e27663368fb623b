-- Purpose: returns the state of a destination that a reconciliation needs, and the outbox's horizon. The two arrays
-- identify the receipts that dispatchers check.
-- Locks: none.
-- Errors: none.
create or replace function seapost.reconcile_state_v1(
    p_destination text, out is_ordered boolean, out is_lost boolean, out last_unknown_event_id uuid, out horizon uuid,
    out checked_event_ids uuid[], out checked_member_ids int[]
)
returns record
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    select coalesce(s.ordered, false), s.receipts_lost_at is not null, s.last_unknown_event_id,
        (select h.event_id from seapost.outbox_horizon as h), c.event_ids, c.member_ids
    from (select coalesce(array_agg(r.event_id), '{}') as event_ids,
              coalesce(array_agg(r.member_id), '{}') as member_ids
          from seapost.reconcile_latest_receipts_v2(p_destination) as r) as c
    left join seapost.destination_setting as s on s.destination = p_destination
$$;
