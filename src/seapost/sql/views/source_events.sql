-- Purpose: all input events of projections, without envelopes: those appended here and those accepted from other
-- databases, including events that were purged after archiving, but not cancelled ones (AMB-39, RET-05, RET-12).
create view seapost.source_events as
select e.event_id, e.event_type, e.schema_version, e.aggregate_kind, e.aggregate_id, e.aggregate_revision, e.digest,
       'event' as source_kind
from seapost.event as e
where not exists (select from seapost.cancelled_events as c where c.event_id = e.event_id)
union all
select a.event_id, a.event_type, a.schema_version, a.aggregate_kind, a.aggregate_id, a.aggregate_revision, a.digest,
       'accepted_event' as source_kind
from seapost.accepted_event as a
union all
select t.event_id, k.event_type, k.schema_version, k.aggregate_kind, t.aggregate_id, t.aggregate_revision,
       t.digest, r.source_kind
from seapost.archived_event as t
join seapost.archived_kind as k on k.kind_id = t.kind_id
join seapost.archive as r on r.archive_id = t.archive_id
where t.event_id < (select f.floor from seapost.source_floor as f where f.source_kind = r.source_kind)
  and not exists (select from seapost.cancelled_events as c where c.event_id = t.event_id)
  and not exists (select from seapost.event as e where e.event_id = t.event_id
      and e.event_id < (select f.floor from seapost.source_floor as f where f.source_kind = 'event'))
  and not exists (select from seapost.accepted_event as a where a.event_id = t.event_id
      and a.event_id < (select f.floor from seapost.source_floor as f where f.source_kind = 'accepted_event'));
