-- Purpose: the rows of stream_subscriptions. Internal.
create view seapost.stream_states as
select s.stream, s.subscriber,
       case when z.state in ('start_unknown', 'forked', 'late', 'blocked', 'missed', 'upstream', 'restored', 'unserved')
            then 'gap' else z.state end as state,
       nullif(s.start_at, '-infinity') as start_at, greatest(s.checked_at, s.fetched_at) as checked_at, s.lag,
       p.producers, p.silent as silent_producers,
       e.missing as missing_events, m.missing as missing_manifests, e.awaited + m.awaited as awaited, e.held,
       e.unlisted, e.unrouted as unrouted_versions, r.rejected,
       nullif(least(e.since, m.since), '-infinity') as republish_since, e.late, f.keys as forked_keys,
       x.unheard as unheard_producers,
       array(select distinct k.name from seapost.stream_kinds as k
             where s.event_types is null and s.destinations is null and k.destinations && x.own
               and not k.destinations <@ x.own order by 1) as ambiguous_types,
       z.state as exact_state, n.is_stopped, h.missed, x.upstream, b.blocked_by, u.unserved,
       array(select distinct format('%s (%s) has event_types = %s and destinations = %s', w.subscriber,
                 case when w.is_running then 'running' else 'stopped' end, to_json(w.event_types),
                 to_json(w.destinations)) collate "default"
             from seapost.stream_subscribers as w where w.stream = s.stream and w.is_disputed order by 1) as disputed
from seapost.stream_subscription as s
cross join lateral (
    select t.overdue, s.checked_at - s.grace as late,
           greatest(s.checked_at, s.fetched_at, s.paused_at) < t.overdue as is_stopped
    from (select seapost.clock_now() - 2 * s.grace as overdue offset 0) as t offset 0) as n
cross join lateral (
    select count(*) filter (where e.envelope is null and e.noticed_at <= n.late) as missing,
           count(*) filter (where e.envelope is null and e.noticed_at > n.late) as awaited,
           count(*) filter (where e.envelope is not null) as held,
           count(*) filter (where e.envelope is not null and e.place is null and e.held_place is null
               and e.noticed_at <= n.late) as unlisted,
           count(*) filter (where e.hold = 'late') as late, count(*) filter (where e.hold = 'forked') as forked,
           count(*) filter (where e.envelope is not null
               and e.kind not in (select k.kind from seapost.stream_kinds as k where k.is_routed)) as unrouted,
           min(e.listed_at) filter (where e.envelope is null) as since
    from seapost.stream_event as e where e.stream = s.stream) as e
cross join lateral (
    select count(*) filter (where l.noticed_at <= n.late) as missing,
           count(*) filter (where l.noticed_at > n.late) as awaited,
           min(coalesce((select max(k.recorded_at) from seapost.stream_link as k
                         where k.chain_id = l.chain_id and k.state = 'linked' and k.stream = l.stream
                           and k.recorded_at < l.recorded_at), s.start_at)) as since
    from seapost.stream_link as l where l.stream = s.stream and l.state = 'missing') as m
cross join lateral (
    select count(*) as producers, count(*) filter (where c.heard_at < n.overdue) as silent,
           bool_or(c.is_unordered) and exists (select from seapost.stream_kinds as k where k.is_ordered) as is_unordered
    from seapost.stream_source as c where c.stream = s.stream and c.heard_at is not null) as p
cross join lateral (
    select count(*) > 0 as is_forked,
           count(*) filter (where exists (select from seapost.stream_key as k where k.key_hash = f.key_hash)) as keys
    from seapost.stream_fork as f where f.stream = s.stream) as f
cross join lateral (
    select array(select unnest(s.producers) union select unnest(w.producers) from seapost.stream_subscribers as w
                 where w.stream = s.stream and w.is_running
                 except select unnest(c.names) from seapost.stream_source as c
                 where c.stream = s.stream and c.heard_at is not null order by 1) as unheard,
           array(select distinct u.path ->> 0
                 from seapost.stream_source as c cross join jsonb_array_elements(c.upstream) as u (path)
                 where c.stream = s.stream and c.heard_at is not null order by 1) as upstream,
           array(select c.destination from seapost.stream_chain as c where c.stream = s.stream) as own) as x
cross join lateral (select count(*) as rejected from seapost.stream_rejection as r where r.stream = s.stream) as r
cross join lateral (
    select array(
        select o.stream from seapost.stream_subscription as o
        where o.stream <> s.stream and exists (
            select from seapost.stream_event as w
            where w.stream = s.stream and w.is_blocked and w.noticed_at <= n.late and exists (
                select from seapost.stream_event as b
                where b.stream = o.stream and b.key_hash = w.key_hash and b.place < w.place
                  and b.event_id <> w.event_id offset 0))
        order by 1) as blocked_by offset 0) as b
cross join lateral (
    select coalesce(jsonb_agg(to_jsonb(g) order by g.type, g.destination, g.since), '[]') as missed
    from (select split_part(h.kind, ' ', 1) as type, h.destination, h.definition_id is null as skipped,
              h.former, coalesce(bool_or(d.ordered), false) as ordered,
              to_char(min(h.since) at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"') as since
          from seapost.stream_missed as h left join seapost.destination_setting as d on d.destination = h.destination
          where h.stream = s.stream and not h.is_replayed group by 1, 2, 3, 4) as g) as h
cross join lateral (
    select coalesce(jsonb_object_agg(d.destination, d.is_routed), '{}') as unserved
    from (select m.destination, array_agg(m.member_id) as members, exists (
              select from seapost.stream_kinds as k where m.destination = any (k.destinations)) as is_routed
          from seapost.delivery_set_member as m
          where exists (select from seapost.stream_taken as t
                        where t.stream = s.stream and t.kind = m.event_type || ' ' || m.schema_version
                          and m.destination <> all (t.withheld))
            and m.destination not in (select l.destination from seapost.live_dispatchers as l)
          group by m.destination offset 0) as d
    where exists (  -- the dispatcher of a routed destination may be about to start
        select from (select r.destination, r.member_id, r.created_at from seapost.delivery_ready as r
                     union all select l.destination, l.member_id, l.created_at from seapost.delivery_lease as l
                     where l.expires_at < n.overdue or not d.is_routed) as q
        where q.destination = d.destination and q.member_id = any (d.members)
          and (q.created_at < n.overdue or not d.is_routed) offset 0)) as u
cross join lateral (
    select case
        when exists (select from seapost.stream_start as t where t.stream = s.stream and t.is_unknown)
        then 'start_unknown'
        when e.missing + m.missing + e.unlisted > 0 then 'gap'
        when f.is_forked or e.forked > 0 then 'forked'
        when e.late > 0 then 'late'
        when r.rejected > 0 then 'rejected'
        when e.unrouted > 0 then 'version_not_routed'
        when n.is_stopped then 'stopped'
        when s.paused_at is not null then 'paused'
        when b.blocked_by <> '{}' then 'blocked'
        when p.silent > 0 or s.created_at < n.overdue and (x.unheard <> '{}'
            or not exists (select from seapost.stream_source as c where c.stream = s.stream)) then 'silent'
        when exists (select from seapost.stream_position as o where o.stream = s.stream
                     and (o.restored_at is not null or o.identity <> seapost.incarnation_identity()))
            or exists (select from seapost.stream_source as c
                       where c.stream = s.stream and c.unconfirmed_at is not null) then 'restored'
        when p.is_unordered then 'unordered'
        when u.unserved <> '{}' then 'unserved'
        when h.missed <> '[]' then 'missed'
        when x.upstream <> '{}' then 'upstream' else 'ok' end as state offset 0) as z;
