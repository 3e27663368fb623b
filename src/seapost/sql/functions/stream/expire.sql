-- Purpose: deletes up to 5,000 manifests from before the outbox horizon, whose events cannot be republished any more,
-- and as many of a subscriber's keys and marks, whose events the outbox now refuses. It also runs stream_settle.
-- Locks: the rows deleted; their stream_chain rows.
-- Errors: none.
create or replace function seapost.stream_expire()
returns void
language sql
set search_path = pg_catalog, pg_temp
as $$
    select seapost.stream_settle(null);
    delete from seapost.stream_key as k where k.ctid = any (array(
        select o.ctid from seapost.stream_key as o
        where exists (select from seapost.outbox_horizon)
          and o.event_id <= (select h.event_id from seapost.outbox_horizon as h) limit 5000));
    delete from seapost.stream_mark as m where m.ctid = any (array(
        select o.ctid from seapost.stream_mark as o
        where o.event_id <= (select h.event_id from seapost.outbox_horizon as h) limit 5000));
    delete from seapost.stream_lost_revision as l
    where l.event_id <= (select h.event_id from seapost.outbox_horizon as h);
    delete from seapost.stream_withdrawn as w
    where w.event_id <= (select h.event_id from seapost.outbox_horizon as h);
    with expired as (
        delete from seapost.stream_manifest as m
        where m.ctid = any (array(
            select o.ctid from seapost.stream_chain as c
            cross join lateral (
                select o.ctid from seapost.stream_manifest as o
                where o.destination = c.destination
                  and o.recorded_at < (select seapost.retention_moment(h.event_id) from seapost.outbox_horizon as h)
                order by o.recorded_at limit 5000) as o))
        returning m.destination, m.recorded_at),
    unsent as (
        delete from seapost.stream_unsent as u using expired as e
        where u.destination = e.destination and u.recorded_at = e.recorded_at)
    update seapost.stream_chain as c set expired_at = e.latest
    from (select x.destination, max(x.recorded_at) as latest from expired as x group by x.destination) as e
    where c.destination = e.destination
$$;
