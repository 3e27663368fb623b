-- Purpose: the settings that are in force: those of running processes, and the last ones of each routed destination.
-- `is_disputed`: another filter could be a later or earlier one of the same service (STR-08). Internal.
create view seapost.stream_subscribers as
with kept as (
    select w.*, n.is_running from seapost.stream_subscriber as w
    join seapost.stream_subscription as s on s.stream = w.stream
    cross join lateral (
        select w.seen_at > seapost.clock_now() - greatest(2 * s.grace, interval '10 seconds')) as n (is_running)
    where n.is_running or not w.is_replaced
      and (w.serves = '' or w.serves in (select unnest(k.destinations) from seapost.stream_kinds as k)))
select w.stream, w.subscriber, w.serves, w.digest, w.event_types, w.destinations, w.producers, w.is_running, exists (
    select from kept as o
    where o.stream = w.stream and (o.event_types, o.destinations) <> (w.event_types, w.destinations)
      and (o.subscriber = w.subscriber or o.serves = w.serves and o.is_running <> w.is_running)) as is_disputed
from kept as w;
