-- Purpose: accepts that the destination's consumer has lost receipts, and ends the suspension without a reconciliation.
-- Returns whether a loss had been detected. Audited.
-- Locks: those of reconcile_release.
-- Errors: SP012 wrong isolation level, SP013 invalid actor or unknown destination.
create or replace function seapost.reconcile_waive_v1(p_destination text, p_actor text)
returns boolean
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform seapost.destination_check(p_destination, p_actor);
    perform seapost.audit_append(p_actor, 'destination.reconcile_waived', p_destination, null);
    return seapost.reconcile_release(p_destination, seapost.clock_now());
end $$;
