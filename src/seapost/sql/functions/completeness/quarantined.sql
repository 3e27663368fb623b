-- Purpose: counts the quarantined or retired deliveries to a projection that the version with the receipt
-- key `p_key` has neither applied nor waived (ORD-05 d). Those of a type that it leaves to other versions do not count,
-- nor those that are cancelled or not due.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_quarantined(p_name text, p_key text)
returns bigint
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select count(*)
    from seapost.delivery_undelivered as q
    join seapost.delivery_set_member as m on m.member_id = q.member_id
    left join seapost.projection_version as v on v.projection_name = p_name and v.receipt_key = p_key
    where m.projection_name = p_name
      and seapost.completeness_concerns(p_name, v.projection_version, m.projection_version, m.event_type) is not false
      and not exists (select from seapost.inbox_receipt as i where i.consumer = p_key and i.event_id = q.event_id)
      and not exists (select from seapost.cancelled_events as c where c.event_id = q.event_id offset 0)
      and not seapost.projection_is_delayed(q.event_id, seapost.clock_now())
      and not exists (select from seapost.projection_waiver as w
                      where w.event_id = q.event_id and w.projection_name = p_name
                        and w.projection_version = v.projection_version)
$$;
