-- Purpose: the history that active routes lack. With a `definition_id`, intake appended it under that delivery set,
-- which lacked the destination, or withheld it; a replay from `since` sends it. A projection is rebuilt instead, and a
-- stream is not owed its own events. Without one, intake skipped it; a republication from `since` brings it.
-- `former` are the removed destinations that may have had events which that replay selects. Nothing records whether one
-- of them was this destination under another name and consumer, so the replay could apply them twice. Internal.
create view seapost.stream_missed as
with route as (
    select m.stream, m.event_type, m.kind, m.destination, m.is_projection,
        m.destination || array(
            select r.former_destination from seapost.renamed_routes as r
            where (r.destination, r.event_type, r.schema_version) = (m.destination, m.event_type, m.schema_version)
            union
            select o.destination from seapost.stream_chain as o where o.stream = m.published_to) as names
    from seapost.stream_routes as m where m.published_to is distinct from m.stream and not m.is_withheld
      and m.name not in (select d.name from seapost.stream_dropped as d))
select r.stream, t.kind, r.destination, t.definition_id,
    greatest(t.first_at, (
        select to_timestamp(('x' || left(replace(h.event_id::text, '-', ''), 12))::bit(48)::bigint / 1000 + 2)
        from seapost.outbox_horizon as h where ('x' || left(replace(h.event_id::text, '-', ''), 12))::bit(48)::bigint
            >= extract(epoch from t.first_at) * 1000)) as since,
    exists (
        select from seapost.redelivery_job as j
        where j.kind = 'replay' and j.state = 'finished' and j.as_of >= t.taken_at
          and j.selection ->> 'destination' = any (r.names) and not j.selection ?| '{eventIds,tenant}'
          and seapost.outbox_is_named(j.selection -> 'eventTypes', r.event_type, null)
          and (j.case_id = 'routes-skip'
               or coalesce(j.selection ->> 'since', '-infinity')::timestamptz <= t.first_at
              and coalesce(j.selection ->> 'until', 'infinity')::timestamptz >= t.last_at + interval '1 millisecond'
              and not coalesce(j.preview -> 'problems' ?| '{expired,unreadable,beyond_horizon}', false)))
        as is_replayed,
    array(
        select distinct o.destination from seapost.delivery_set_member as o
        join seapost.delivery_set_version as v on v.definition_id = o.definition_id
        where o.event_type = r.event_type and o.mandatory and o.projection_name is null and v.activated_at is not null
          and o.destination <> all (r.names) and not exists (
              select from seapost.stream_kinds as k
              where k.name = split_part(o.event_type, '@', 1) and o.destination = any (k.destinations))
          and not exists (select from seapost.renamed_routes as n
                          where n.former_member_id = o.member_id and n.destination <> r.destination)
          and t.first_at <= greatest(  -- its removal, or the latest ID that it got from a clock that is ahead
              (select min(n.activated_at) from seapost.delivery_set_version as n where n.activated_at > v.activated_at),
              (select max(n.last_at) from seapost.stream_taken as n where n.definition_id = o.definition_id))
    ) as former
from route as r join seapost.stream_taken as t on t.stream = r.stream and t.kind = r.kind
where not r.is_projection and not t.settled && r.names and not exists (
    select from seapost.delivery_set_member as m
    where m.definition_id = t.definition_id and m.event_type || ' ' || m.schema_version = t.kind and m.mandatory
      and m.destination = any (r.names) and m.destination <> all (t.withheld))
union all
select r.stream, s.kind, r.destination, null, lower(s.periods), false, '{}'
from route as r
join seapost.stream_skip as s on s.stream = r.stream
 and split_part(split_part(s.kind, ' ', 1), '@', 1) = split_part(r.event_type, '@', 1)
where r.kind = s.kind or s.kind not in (select k.kind from seapost.stream_kinds as k);
