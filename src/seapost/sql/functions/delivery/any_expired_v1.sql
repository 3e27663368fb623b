-- Purpose: says whether delivery_recover_v2 would find an expired lease, and changes nothing. Like a renewal, it fails
-- in a read-only database, and waits for a lock on the table (DLV-28).
-- Locks: one expired delivery_lease row, SKIP LOCKED.
-- Errors: none.
create or replace function seapost.delivery_any_expired_v1()
returns boolean
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_now timestamptz := seapost.clock_now();
begin
    perform from seapost.delivery_lease as l where l.expires_at <= v_now limit 1 for update skip locked;
    return found;
end $$;
