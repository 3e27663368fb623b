-- Purpose: each route that an activation added while it removed another destination of the same event type. That is a
-- rename if the consumer stayed the same, and may be one otherwise.
create view seapost.replaced_routes as
with activation as (
    select v.definition_id, v.activated_at,
        lag(v.definition_id) over (order by v.status = 'active', v.activated_at, v.definition_id) as former_id
    from seapost.delivery_set_version as v where v.activated_at is not null
), route as not materialized (
    select m.definition_id, m.event_type, m.schema_version, m.destination, m.consumer_name
    from seapost.delivery_set_member as m where m.mandatory
)
select n.destination, n.event_type, n.schema_version, o.destination as former_destination,
       o.consumer_name = n.consumer_name as is_same_consumer, a.definition_id, a.activated_at as replaced_at
from activation as a
join route as n on n.definition_id = a.definition_id
join route as o on (o.definition_id, o.event_type, o.schema_version) = (a.former_id, n.event_type, n.schema_version)
where not exists (select from route as r where (r.definition_id, r.event_type, r.schema_version, r.destination)
                                             = (a.former_id, n.event_type, n.schema_version, n.destination))
  and not exists (select from route as r where (r.definition_id, r.event_type, r.schema_version, r.destination)
                                             = (a.definition_id, o.event_type, o.schema_version, o.destination));
