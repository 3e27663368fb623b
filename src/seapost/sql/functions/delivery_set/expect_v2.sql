-- Purpose: delivery_set_expect_v1, and a mark on this transaction for each removed route that the caller's code lacks
-- and another process has declared in the last 15 minutes. Marked events have not missed that route. The answer then
-- ends with ["", "", "", false], which asks for a call after the next append too. A mark has a negative `reporter`; a
-- route gets 5,000 after an activation, and none under SERIALIZABLE. A route that was replaced since it was last active
-- gets none either, because it misses nothing (SET-40).
-- Locks: none that another transaction waits for.
-- Errors: none.
create or replace function seapost.delivery_set_expect_v2(p_routes text)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
begin
    if current_setting('transaction_isolation') <> 'serializable' then
        with own as (
            select r ->> 1 as destination, r ->> 2 as event_type, r ->> 3 as schema_version
            from jsonb_array_elements(p_routes::jsonb) as r)
        insert into seapost.route_difference (kind, destination, event_type, schema_version, reporter, first_seen_at,
            seen_at)
        select 'undeclared', g.*, -1 - (random() * 1e15)::bigint, seapost.clock_now(), seapost.clock_now()
        from (select d.destination, d.event_type, d.schema_version from seapost.route_difference as d
              where d.kind in ('declared', 'unapplied') and d.seen_at > seapost.clock_now() - interval '15 minutes'
                and (d.event_type, d.schema_version) in (select o.event_type, o.schema_version from own as o)
              except table own) as g
        where (select bool_and(m.status = 'retired') from seapost.delivery_set_members as m
               where m.mandatory and (m.destination, m.event_type, m.schema_version) = row(g.*))
          and not exists (
            select from seapost.replaced_routes as r
            where (r.former_destination, r.event_type, r.schema_version) = row(g.*) and r.replaced_at >= (
                select max(v.activated_at) from seapost.delivery_set_member as m
                join seapost.delivery_set_version as v on v.definition_id = m.definition_id
                where m.mandatory and (m.destination, m.event_type, m.schema_version) = row(g.*))
            offset 0)  -- so that the view is computed for this type only
          and (select count(*) < 5000 from seapost.route_difference as k
               join seapost.delivery_set_version as v on v.status = 'active' and v.activated_at <= k.seen_at
               where k.kind = 'undeclared' and (k.destination, k.event_type, k.schema_version) = row(g.*))
        on conflict do nothing;
    end if;
    return (seapost.delivery_set_expect_v1(p_routes)::jsonb
        || case when found then '[["", "", "", false]]' else '[]' end::jsonb)::text;
end $$;
