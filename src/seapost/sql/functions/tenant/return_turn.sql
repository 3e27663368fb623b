-- Purpose: makes it this tenant's turn again, because its delivery came back untried. A consumer that has a slot for
-- every second claim would otherwise serve only every second tenant.
-- Locks: the tenant_turn row, SKIP LOCKED.
-- Errors: none.
create or replace function seapost.tenant_return_turn(p_destination text, p_tenant text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
begin
    perform from seapost.tenant_turn as t where t.destination = p_destination and not t.suspect for update skip locked;
    if found then
        update seapost.tenant_turn as t set tenant = coalesce((
            select max(r.tenant) from seapost.delivery_ready as r
            where r.destination = p_destination and not r.suspect and r.tenant < p_tenant collate "C"
              and not r.blocked), '')
        where t.destination = p_destination and not t.suspect;
    end if;
end $$;
