-- Purpose: counts quarantined or retired deliveries to a projection whose events have no receipt under `p_key` (ORD-05
-- d). Adds the quarantined legacy rows that may affect the projection: those whose event type is unknown, routed to it
-- or handled by it.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_quarantined(p_name text, p_key text)
returns bigint
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select (
        select count(*)
        from seapost.delivery_undelivered as q
        join seapost.delivery_set_member as m on m.member_id = q.member_id
        where m.projection_name = p_name
          and not exists (select from seapost.inbox_receipt as i where i.consumer = p_key and i.event_id = q.event_id)
    ) + (
        select count(*)
        from seapost.bootstrap_quarantine as q
        where q.event_type is null
           or exists (select from seapost.delivery_set_member as m
                      where m.projection_name = p_name and m.event_type = q.event_type
                        and m.schema_version = q.schema_version)
           or exists (select from seapost.projection_support as u
                      where u.projection_name = p_name and u.event_type = q.event_type
                        and u.schema_version = q.schema_version)
    )
$$;
