-- Purpose: sets the number of tenant shards (fair lanes) for a destination's new events; 1 is a single queue. Waiting
-- deliveries keep their shard. Claims keep scanning every shard ever used, because a running append or an old snapshot
-- can still write to them. The setting is audited and is not part of a delivery set (F23).
-- Locks: the append_route_refresh row, first as in a transaction that activates routes; the destination_setting row.
-- Errors: SP013 invalid argument or unknown destination.
create or replace function seapost.destination_set_fair_lanes_v1(p_destination text, p_fair_lanes int, p_actor text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if p_actor is null or length(p_actor) not between 1 and 200
       or p_fair_lanes is null or p_fair_lanes not between 1 and 256 then
        raise exception using errcode = 'SP013',
            message = 'p_fair_lanes must be 1 to 256, and p_actor 1 to 200 characters';
    end if;
    if not exists (select from seapost.delivery_set_member as m where m.destination = p_destination) then
        raise exception using errcode = 'SP013', message = 'p_destination must be in a registered delivery set';
    end if;
    perform from seapost.append_route_refresh for no key update;
    insert into seapost.destination_setting as s (destination, fair_lanes, lanes_claimed, changed_at)
    select p_destination, p_fair_lanes, p_fair_lanes, seapost.clock_now()
    where p_fair_lanes > 1 or exists (select from seapost.destination_setting as k where k.destination = p_destination)
    on conflict (destination) do update
    set fair_lanes = excluded.fair_lanes, lanes_claimed = greatest(s.lanes_claimed, excluded.lanes_claimed),
        changed_at = excluded.changed_at
    where s.fair_lanes <> excluded.fair_lanes;
    if found then
        perform seapost.audit_append(p_actor, 'destination.fair_lanes', p_destination || '=' || p_fair_lanes, null);
    end if;
end $$;
