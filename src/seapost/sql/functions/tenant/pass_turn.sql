-- Purpose: records the last tenant that these deliveries serve, in the order of tenant_choose, so that the next claim
-- of any dispatcher starts after it.
-- Locks: the tenant_turn row, SKIP LOCKED; a concurrent claim that holds it passes the turn instead.
-- Errors: none.
create or replace function seapost.tenant_pass_turn(p_destination text, p_suspects boolean, p_row_ids tid[])
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_last constant text := (
        select r.tenant
        from unnest(p_row_ids) with ordinality as u (row_id, ordinal)
        cross join lateral (select r.tenant from seapost.delivery_ready as r where r.ctid = u.row_id limit 1) as r
        group by r.tenant order by min(u.ordinal) desc limit 1);
begin
    perform from seapost.tenant_turn as t
    where t.destination = p_destination and t.suspect = p_suspects and t.tenant <> v_last for update skip locked;
    if found then
        update seapost.tenant_turn as t set tenant = v_last
        where t.destination = p_destination and t.suspect = p_suspects;
    end if;
end $$;
