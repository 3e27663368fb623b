-- Purpose: the keys that wait for an operator, with the highest revision that was released and the events held.
-- `late`: older events have arrived. `forked`: a restored producer has lost events that this database has.
create view seapost.stream_held_keys as
select h.stream, h.reason, k.order_key as key, k.revision as released_revision, count(h.event_id) as held
from (select e.stream, e.hold as reason, e.event_id, coalesce(e.key_hash, (
          select left(encode(sha256(convert_to(concat(a.value ->> 'kind', '/', a.value ->> 'id'), 'UTF8')), 'hex'), 16)
          from (select convert_from(e.envelope, 'UTF8')::jsonb -> 'aggregate') as a (value))) as key_hash
      from seapost.stream_event as e where e.held_place is not null
      union all
      select f.stream, 'forked', null, f.key_hash from seapost.stream_fork as f) as h
cross join lateral (
    select k.order_key, k.revision from seapost.stream_key as k
    where k.key_hash = h.key_hash order by k.revision desc limit 1) as k
group by h.stream, h.reason, k.order_key, k.revision;
