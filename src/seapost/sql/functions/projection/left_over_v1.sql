-- Purpose: counts the due events that a projection version lacks and projection_feed_v1 leaves out, and returns the
-- highest of their IDs: those that await its deliveries and, unless `p_is_fetched`, those that await the next fetch.
-- `p_through` is the last ID to consider, or null (AMB-39).
-- Locks: none.
-- Errors: none.
create or replace function seapost.projection_left_over_v1(
    p_name text, p_version text, p_through uuid, p_is_fetched boolean
)
returns table (event_count bigint, last_event_id uuid)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
declare
    v_held constant uuid := case when not p_is_fetched then seapost.projection_held_after_v1(p_name, p_version) end;
    v_is_seen constant boolean := p_version = seapost.projection_current(p_name);
    v_key constant text := (select v.receipt_key from seapost.projection_version as v
                            where v.projection_name = p_name and v.projection_version = p_version);
begin
    if v_held is null and not exists (
        select from seapost.delivery_set_member as m
        join seapost.delivery_set_version as d on d.definition_id = m.definition_id and d.status <> 'registered'
        where m.projection_name = p_name and m.projection_version = p_version
        union all
        select from seapost.projection_offer as o
        where o.projection_name = p_name and o.projection_version = p_version) then
        return query select 0::bigint, null::uuid;
        return;
    end if;
    return query
    with lacking as materialized (
        select s.event_id from seapost.projection_source(p_name, p_version) as s
        where (s.event_id > p_through) is not true and not exists (
            select from seapost.inbox_receipt as i where i.consumer = v_key and i.event_id = s.event_id))
    select count(*), max(l.event_id::text collate "C")::uuid from lacking as l
    where l.event_id > v_held
       or v_is_seen and exists (select from seapost.projection_offer as o
                  where o.projection_name = p_name and o.projection_version = p_version and o.event_id = l.event_id)
       or exists (select from seapost.event as e
                  join seapost.delivery_set_member as m on m.definition_id = e.definition_id
                   and m.event_type = e.event_type and m.schema_version = e.schema_version
                  where e.event_id = l.event_id
                    and m.mandatory and m.projection_name = p_name and m.projection_version = p_version)
          and (v_is_seen or not exists (select from seapost.delivery_generation as g
                  join seapost.delivery_set_member as m on m.member_id = g.member_id
                  where g.event_id = l.event_id and g.outcome = 'retired'
                    and m.projection_name = p_name and m.projection_version = p_version));
end $$;
