-- Purpose: records that the destination's consumer lacks a receipt that was acknowledged at `p_acknowledged_at`. An
-- ordered destination is then suspended until it is reconciled. Returns false if a reconciliation has covered that
-- receipt since.
-- Locks: the advisory lock "destination", exclusive; the destination_setting row.
-- Errors: SP012 wrong isolation level, SP013 invalid argument or unknown destination.
create or replace function seapost.reconcile_require_v1(p_destination text, p_acknowledged_at timestamptz, p_actor text)
returns boolean
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_setting seapost.destination_setting;
begin
    perform seapost.destination_check(p_destination, p_actor);
    if p_acknowledged_at is null then
        raise exception using errcode = 'SP013', message = 'p_acknowledged_at must not be null';
    end if;
    perform pg_advisory_xact_lock(seapost.destination_lock_key(p_destination));
    v_setting := seapost.destination_read_setting(p_destination);
    if v_setting.receipts_lost_at is not null or p_acknowledged_at < v_setting.reconciled_at then
        perform seapost.durability_barrier();
        return v_setting.receipts_lost_at is not null;
    end if;
    insert into seapost.destination_setting (destination, fair_lanes, lanes_claimed, changed_at, receipts_lost_at)
    values (p_destination, 1, 1, seapost.clock_now(), seapost.clock_now())
    on conflict (destination) do update set receipts_lost_at = excluded.receipts_lost_at;
    perform seapost.audit_append(p_actor, 'destination.receipts_lost', p_destination, null);
    return true;
end $$;
