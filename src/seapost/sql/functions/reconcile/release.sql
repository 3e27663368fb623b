-- Purpose: ends the suspension of a destination, and deletes its latest receipts acknowledged up to `p_as_of`. The head
-- of each key is chosen again, so that none is claimed before the lower revisions that were queued during the
-- suspension.
-- Returns whether receipts were marked as lost.
-- Locks: the advisory lock "destination", exclusive; the destination_setting row; those of ordering_enqueue.
-- Errors: none.
create or replace function seapost.reconcile_release(p_destination text, p_as_of timestamptz)
returns boolean
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_was_lost boolean;
begin
    perform pg_advisory_xact_lock(seapost.destination_lock_key(p_destination));
    v_was_lost := (seapost.destination_read_setting(p_destination)).receipts_lost_at is not null;
    insert into seapost.destination_setting as s (destination, fair_lanes, lanes_claimed, changed_at, reconciled_at)
    values (p_destination, 1, 1, seapost.clock_now(), p_as_of)
    on conflict (destination) do update set receipts_lost_at = null, reconciled_at = greatest(s.reconciled_at, p_as_of);
    delete from seapost.latest_receipt as r where r.destination = p_destination and r.acknowledged_at <= p_as_of;
    if v_was_lost then
        perform seapost.ordering_enqueue(p_destination, array(
            select h.event_id from seapost.ordering_head as h where h.destination = p_destination));
        perform seapost.outbox_notify_sleepers(array[p_destination]);
    end if;
    return v_was_lost;
end $$;
