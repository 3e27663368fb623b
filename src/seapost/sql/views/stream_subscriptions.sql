-- Purpose: the state of each subscription, for `status` and metrics. `republish_since` is the time of the oldest
-- manifest that a repair needs, or null for all of them. The predecessors of a missing manifest are unknown, so its
-- repair begins at the last linked one. `ambiguous_types` are taken from the stream only because this database both
-- publishes them there and handles them.
create view seapost.stream_subscriptions as
select s.stream, s.subscriber,
       case when e.missing + m.missing + e.unlisted > 0 then 'gap'
            when f.is_forked or e.forked > 0 then 'forked'
            when e.late > 0 then 'late'
            when r.rejected > 0 then 'rejected'
            when e.unrouted > 0 then 'version_not_routed'
            when greatest(s.checked_at, s.paused_at) < n.overdue then 'stopped'
            when s.paused_at is not null then 'paused'
            when p.silent > 0 or s.created_at < n.overdue and (x.unheard <> '{}'
                or not exists (select from seapost.stream_source as c where c.stream = s.stream)) then 'silent'
            when p.is_unordered then 'unordered' else 'ok' end as state,
       nullif(s.start_at, '-infinity') as start_at, s.checked_at, s.lag, p.producers, p.silent as silent_producers,
       e.missing as missing_events, m.missing as missing_manifests, e.awaited + m.awaited as awaited, e.held,
       e.unlisted, e.unrouted as unrouted_versions, r.rejected,
       nullif(least(e.since, m.since), '-infinity') as republish_since, e.late, f.keys as forked_keys,
       x.unheard as unheard_producers,
       array(select distinct k.name from seapost.stream_kinds as k
             where s.event_types is null and s.destinations is null and k.destinations && x.own
               and not k.destinations <@ x.own order by 1) as ambiguous_types
from seapost.stream_subscription as s
cross join lateral (select seapost.clock_now() - 2 * s.grace as overdue, s.checked_at - s.grace as late offset 0) as n
cross join lateral (
    select count(*) filter (where e.envelope is null and e.noticed_at <= n.late) as missing,
           count(*) filter (where e.envelope is null and e.noticed_at > n.late) as awaited,
           count(*) filter (where e.envelope is not null) as held,
           count(*) filter (where e.place is null and e.held_place is null and e.noticed_at <= n.late) as unlisted,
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
           bool_or(c.is_unordered) as is_unordered
    from seapost.stream_source as c where c.stream = s.stream and c.heard_at is not null) as p
cross join lateral (
    select count(*) > 0 as is_forked,
           count(*) filter (where exists (select from seapost.stream_key as k where k.key_hash = f.key_hash)) as keys
    from seapost.stream_fork as f where f.stream = s.stream) as f
cross join lateral (
    select array(select unnest(s.producers) except select unnest(c.names) from seapost.stream_source as c
                 where c.stream = s.stream and c.heard_at is not null order by 1) as unheard,
           array(select c.destination from seapost.stream_chain as c where c.stream = s.stream) as own) as x
cross join lateral (select count(*) as rejected from seapost.stream_rejection as r where r.stream = s.stream) as r;
