-- Purpose: what the active routes do with each declared event type and version. A projection needs its revisions in
-- order, so it counts as ordered.
create view seapost.stream_kinds as
select e.event_type || ' ' || e.schema_version as kind, split_part(e.event_type, '@', 1) as name,
       count(m.member_id) > 0 as is_routed,
       coalesce(bool_or(s.ordered or m.projection_name is not null), false) as is_ordered,
       array_remove(array_agg(m.destination), null) as destinations,
       coalesce(bool_or(m.expected_receipt_type = 'PublishReceipt'), false) as is_published
from seapost.delivery_set_version as v
join seapost.delivery_set_event as e on e.definition_id = v.definition_id
left join seapost.delivery_set_member as m
  on (m.definition_id, m.event_type, m.schema_version) = (e.definition_id, e.event_type, e.schema_version)
 and m.mandatory
left join seapost.destination_setting as s on s.destination = m.destination
where v.status = 'active'
group by e.event_type, e.schema_version;
