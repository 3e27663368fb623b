-- Purpose: limits how many deliveries of one tenant are leased at once, in all dispatchers together; 0 removes the
-- limit. It covers the backlog, and running deliveries count. A destination with one tenant shard gets 64 with its
-- limit, so that a burst does not hide other tenants' new events. Returns whether anything changed; changes are audited
-- (CLM-01, F23).
-- Locks: those of destination_set_fair_lanes_v1; the advisory lock "destination", exclusive; to remove the limit, the
-- destination's delivery_ready rows.
-- Errors: SP012 wrong isolation level, SP013 invalid argument or unknown destination.
create or replace function seapost.destination_set_tenant_concurrency_v1(
    p_destination text, p_tenant_concurrency int, p_actor text
)
returns boolean
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_limit constant int := nullif(p_tenant_concurrency, 0);
    v_before seapost.destination_setting;
begin
    perform seapost.destination_check(p_destination, p_actor);
    if p_tenant_concurrency is null or p_tenant_concurrency not between 0 and 10000 then
        raise exception using errcode = 'SP013', message = 'p_tenant_concurrency must be 1 to 10000, or 0 for no limit';
    end if;
    select s.* into v_before from seapost.destination_setting as s where s.destination = p_destination;
    if v_before.tenant_concurrency is not distinct from v_limit then  -- as in each deployment; claims need not wait
        perform seapost.durability_barrier();
        return false;
    end if;
    perform pg_advisory_xact_lock(seapost.destination_lock_key(p_destination));
    if v_before.tenant_concurrency is null and coalesce(v_before.fair_lanes, 1) = 1 then
        perform seapost.destination_set_fair_lanes_v1(p_destination, 64, p_actor);
    end if;
    update seapost.destination_setting as s set tenant_concurrency = v_limit, changed_at = seapost.clock_now()
    where s.destination = p_destination;
    if v_limit is null then
        update seapost.delivery_ready as r set tenant = null, lane = -1 - r.lane
        where r.destination = p_destination and r.tenant is not null;
        delete from seapost.tenant_turn as t where t.destination = p_destination;
    end if;
    perform seapost.audit_append(
        p_actor, 'destination.tenant_concurrency', p_destination || '=' || p_tenant_concurrency, null);
    perform seapost.outbox_notify_sleepers(array[p_destination]);
    return true;
end $$;
