-- Purpose: chooses and locks up to `p_limit` queued deliveries so that no tenant exceeds the destination's
-- `tenant_concurrency`. Up to 256 tenants, from the one whose turn it is, get an equal share, oldest first. The result
-- interleaves them. A tenant's waiting suspect keeps one slot free while it could be claimed, or the tenant's backlog
-- would starve it. After a suspect, that backlog has the next turn. The members in `p_full` are passed over
-- (CLM-01, F23).
-- Locks: those of tenant_turn_of; the advisory lock "tenant" of each chosen tenant, without waiting;
-- the chosen delivery_ready rows, SKIP LOCKED.
-- Errors: SP012 not READ COMMITTED: an older snapshot could miss the leases of the previous lock holder.
create or replace function seapost.tenant_choose(
    p_setting seapost.destination_setting, p_limit int, p_suspects boolean, p_full int[]
)
returns tid[]
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_destination constant text := p_setting.destination;
    v_concurrency constant int := p_setting.tenant_concurrency;
    v_tenants_max constant int := least(p_limit, 256);  -- each takes an entry of the server's shared lock table
    v_last text;
    v_tenants text[];
begin
    if current_setting('transaction_isolation') <> 'read committed' then
        raise exception using errcode = 'SP012',
            message = 'a destination with tenant_concurrency must be claimed in a READ COMMITTED transaction';
    end if;
    v_last := seapost.tenant_turn_of(v_destination, p_suspects);
    if v_last is null then
        return '{}';
    end if;
    v_tenants := array(
        select w.tenant
        from seapost.tenant_waiting(v_destination, v_concurrency, p_suspects, v_last, v_tenants_max, p_full) as w
        union all  -- wraps round, and runs only if the first branch has too few
        select w.tenant
        from seapost.tenant_waiting(v_destination, v_concurrency, p_suspects, '', v_tenants_max, p_full) as w
        where w.tenant <= v_last collate "C"
        limit v_tenants_max);
    v_tenants := array(
        select t.tenant from unnest(v_tenants) as t (tenant)
        where pg_try_advisory_xact_lock(hashtextextended('seapost.tenant/' || v_destination || '/' || t.tenant, 0)));
    -- A separate statement, so that its snapshot is taken after the locks and includes the previous holders' commits.
    return array(
        select q.row_id
        from unnest(v_tenants) with ordinality as t (tenant, ordinal)
        cross join lateral (
            select v_concurrency - c.running - (
                not p_suspects
                and exists (select from seapost.delivery_ready as r
                            where r.destination = v_destination and r.suspect and r.tenant = t.tenant collate "C"
                              and not r.blocked order by r.available_at offset 0)
                and (select l.lost_count from seapost.delivery_lease as l
                     where l.destination = v_destination and l.tenant = t.tenant collate "C"
                     order by l.attempt_id desc limit 1) > 0 is not true
                and not exists (select from seapost.delivery_lease as l
                                where l.destination = v_destination and l.lost_count > 1))::int as slots
            from seapost.tenant_running(v_destination, t.tenant collate "C") as c) as f
        cross join lateral (
            select k.row_id, row_number() over () as place
            from (select r.ctid as row_id from seapost.delivery_ready as r
                  where r.destination = v_destination and r.suspect = p_suspects and r.tenant = t.tenant collate "C"
                    and not r.blocked and r.member_id <> all (p_full)
                  order by r.available_at, r.created_at, r.event_id
                  limit greatest(0, least(f.slots, p_limit / greatest(1, cardinality(v_tenants))))
                  for update skip locked) as k) as q
        order by q.place, t.ordinal);
end $$;
