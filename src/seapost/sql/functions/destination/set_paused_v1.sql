-- Purpose: pauses or resumes claims for a destination, and returns whether that changed anything. Appends continue, and
-- leased deliveries finish. Changes are audited (DST-01).
-- Locks: the advisory lock "destination", exclusive; the destination_setting row.
-- Errors: SP012 wrong isolation level, SP013 invalid argument or unknown destination.
create or replace function seapost.destination_set_paused_v1(p_destination text, p_paused boolean, p_actor text)
returns boolean
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform seapost.destination_check(p_destination, p_actor);
    if p_paused is null then
        raise exception using errcode = 'SP013', message = 'p_paused must not be null';
    end if;
    perform pg_advisory_xact_lock(seapost.destination_lock_key(p_destination));
    if p_paused = ((seapost.destination_read_setting(p_destination)).paused_at is not null) then
        perform seapost.durability_barrier();
        return false;
    end if;
    insert into seapost.destination_setting (destination, fair_lanes, lanes_claimed, changed_at, paused_at)
    values (p_destination, 1, 1, seapost.clock_now(), case when p_paused then seapost.clock_now() end)
    on conflict (destination) do update set paused_at = excluded.paused_at, changed_at = excluded.changed_at;
    perform seapost.audit_append(p_actor, case when p_paused then 'destination.pause' else 'destination.resume' end,
        p_destination, null);
    perform seapost.outbox_notify_sleepers(array[p_destination]);
    return true;
end $$;
