-- Purpose: returns what a consumer's horizon must stay below, among the events up to `p_to`: the oldest event for each
-- destination and reason. The reasons are quarantined, queued, scheduled, job (a running replay or reconcile has yet to
-- reach it) and, unless `p_since` is null, delivered (acknowledged since then, so a restored consumer may need it
-- again). With `p_is_local`, the receipts are in this database: it is restored with them, and its events keep their
-- own (RET-10).
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_holders_v2(p_to uuid, p_since timestamptz, p_is_local boolean)
returns table (consumer text, destination text, reason text, event_id uuid, event_count bigint)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
    select m.consumer_name, m.destination, w.reason, min(w.event_id::text collate "C")::uuid, count(distinct w.event_id)
    from (select r.event_id, r.member_id, case when r.scheduled and r.available_at > (select seapost.clock_now())
              then 'scheduled' else 'queued' end as reason
          from seapost.delivery_ready as r
          union all select l.event_id, l.member_id, 'queued' from seapost.delivery_lease as l
          union all select q.event_id, q.member_id, 'quarantined' from seapost.delivery_undelivered as q
          where q.outcome = 'quarantined'
          union all
          select greatest(j.last_event_id,
              seapost.archive_border(greatest((j.selection ->> 'since')::timestamptz, 'epoch')),
              (select min(u.id collate "C")::uuid from jsonb_array_elements_text(j.selection -> 'eventIds') as u (id))),
              t.member_id, 'job'
          from seapost.redelivery_job as j
          join seapost.delivery_set_member as t on t.destination = j.selection ->> 'destination'
          where j.state = 'running' and j.kind in ('replay', 'reconcile')
          union all
          select d.event_id, d.member_id, 'delivered'
          from (select a.event_id, a.delivered_at, a.member_id
                from seapost.retention_late('00000000-0000-0000-0000-000000000000', p_to) as a
                union all select p.event_id, p.delivered_at, p.member_id from seapost.late_delivery as p
                union all select g.event_id, g.finished_at, g.member_id from seapost.delivery_generation as g
                where g.outcome = 'acknowledged') as d
          where p_since is not null and d.delivered_at >= p_since and not p_is_local) as w
    join seapost.delivery_set_member as m on m.member_id = w.member_id
    where w.event_id <= p_to and not (p_is_local and w.reason <> 'job' and seapost.retention_keeps_receipts(w.event_id))
    group by m.consumer_name, m.destination, w.reason
$$;
