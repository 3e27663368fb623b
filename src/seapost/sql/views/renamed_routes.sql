-- Purpose: each active route with the earlier routes that took its events to the same consumer under another
-- destination name. The consumer keeps one receipt per event, so it can acknowledge an event under only one of the
-- names.
create view seapost.renamed_routes as
select n.destination, n.event_type, n.schema_version, o.destination as former_destination,
       o.member_id as former_member_id, o.delivery_set_definition_digest as former_definition_digest
from seapost.delivery_set_members as n
join seapost.delivery_set_members as o
    on (o.event_type, o.schema_version, o.consumer_name) = (n.event_type, n.schema_version, n.consumer_name)
    and (o.projection_name, o.projection_version) is not distinct from (n.projection_name, n.projection_version)
where n.status = 'active' and n.mandatory
  and array[n.expected_receipt_type, o.expected_receipt_type]
      && '{WebhookReceipt,EndpointReceipt,PublishReceipt}' is false
  and not exists (  -- a destination that is still routed is not a former name
      select from seapost.delivery_set_members as a
      where a.status = 'active' and a.mandatory and (a.destination, a.event_type) = (o.destination, o.event_type));
