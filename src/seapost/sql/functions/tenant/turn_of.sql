-- Purpose: the tenant that a destination served last. The first claim under a limit first adds the tenant to the
-- leases that began without one, so that they count. The result is null until that has covered all of them.
-- Locks: those delivery_lease rows, SKIP LOCKED, because waiting could deadlock with a settlement.
-- Errors: none.
create or replace function seapost.tenant_turn_of(p_destination text, p_suspects boolean)
returns text
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_tenant constant text := (
        select t.tenant from seapost.tenant_turn as t where t.destination = p_destination and t.suspect = p_suspects);
begin
    if v_tenant is not null then
        return v_tenant;
    end if;
    update seapost.delivery_lease as u
    set tenant = seapost.tenant_of((select e.envelope from seapost.delivery_envelope(u.event_id, p_destination) as e))
    where u.destination = p_destination and u.event_id = any (array(
        select l.event_id from seapost.delivery_lease as l
        where l.destination = p_destination and l.tenant is null for update skip locked));
    if exists (select from seapost.delivery_lease as l where l.destination = p_destination and l.tenant is null) then
        return null;
    end if;
    insert into seapost.tenant_turn (suspect, destination, tenant)
    values (false, p_destination, ''), (true, p_destination, '') on conflict do nothing;
    return '';
end $$;
