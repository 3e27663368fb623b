-- Purpose: stored events with their overall state, for lists. Unlike outbox_events, it does not parse envelopes.
create view seapost.outbox_event_summaries as
select e.event_id, e.event_type, e.aggregate_kind, e.aggregate_id, e.aggregate_revision, e.created_at,
       case when exists (select from seapost.cancelled_events as c where c.event_id = e.event_id offset 0)
                then 'cancelled'
            when e.mandatory_count = 0 then 'unrouted'
            when exists (select from seapost.outbox_quarantine as q where q.event_id = e.event_id offset 0)
                then 'quarantined'
            when exists (select from seapost.publication as p where p.event_id = e.event_id offset 0) then 'published'
            when exists (select from seapost.delivery_queue as w where w.event_id = e.event_id offset 0) then 'pending'
            when exists (select from seapost.task_cancellation as c where c.event_id = e.event_id offset 0)
                then 'cancelled'
            else 'retired' end as state,
       -- The prefix may end inside a character, so it is matched as single bytes.
       convert_from(convert_to(substring(convert_from(substring(e.envelope for 3072), 'LATIN1')
           from E'"correlationId":("(?:[^"\\\\]|\\\\.)*")'), 'LATIN1'), 'UTF8')::jsonb #>> '{}' as correlation_id
from seapost.event as e;
