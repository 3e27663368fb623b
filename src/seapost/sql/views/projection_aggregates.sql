-- Purpose: the last applied revision of each aggregate, per projection version.
create view seapost.projection_aggregates as
select a.projection_name, a.projection_version, a.producer, a.aggregate_kind, a.aggregate_id,
       a.revision, a.last_event_id
from seapost.projection_aggregate as a where a.revision > 0;
