-- Purpose: for those of these deliveries that go to a stream, queues the cancelled revisions just before their events
-- to be listed again. A subscriber that needs the events again may have missed the first manifest too (DLY-02).
-- Locks: the rows inserted.
-- Errors: none.
create or replace function seapost.stream_repeat_cancellations(p_event_ids uuid[], p_member_ids int[])
returns void
language sql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
    with recursive chain as (
        select u.event_id, m.destination, k.order_key, k.revision, false as is_cancelled
        from unnest(p_event_ids, p_member_ids) as u (event_id, member_id)
        join seapost.delivery_set_member as m
          on m.member_id = u.member_id and m.expected_receipt_type = 'PublishReceipt'
        cross join lateral seapost.ordering_key_of(u.event_id) as k
        where exists (select from seapost.cancelled_events)
        union
        select p.event_id, n.destination, n.order_key, n.revision - 1, true
        from chain as n
        cross join lateral (select substr(n.order_key, strpos(n.order_key, '/') + 1) collate "C") as k (id)
        cross join lateral (
            select e.event_id from seapost.event as e
            where e.aggregate_id = k.id and e.aggregate_revision = n.revision - 1
            union all
            select a.event_id from seapost.archived_event as a
            where a.aggregate_id = k.id and a.aggregate_revision = n.revision - 1 offset 0) as p
        where exists (select from seapost.cancelled_events as c where c.event_id = p.event_id offset 0)
          and n.order_key = (select o.order_key from seapost.ordering_key_of(p.event_id) as o))
    insert into seapost.stream_cancellation (event_id, destination)
    select n.event_id, n.destination from chain as n where n.is_cancelled
    on conflict do nothing
$$;
