-- Purpose: locks the deliveries that may be leased together with these heads: for each key, up to `p_count` of the next
-- revisions, as far as each is due, free and untried. Returns them key by key in revision order, each with its head. A
-- head that was tried before goes alone, so that a failing one does not lease and release its key's queue with each
-- attempt. So do webhooks, whose receivers have no receipts to recognize a repeated run by (KEY-08).
-- Locks: the followers' delivery_ready rows, SKIP LOCKED. The caller has locked the heads' rows.
-- Errors: none.
create or replace function seapost.ordering_followers(
    p_destination text, p_head_rows tid[], p_count int, p_moment timestamptz,
    out row_ids tid[], out event_ids uuid[], out heads uuid[]
)
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
declare
    v_members constant int[] := array(
        select m.member_id from seapost.delivery_set_member as m
        where m.destination = p_destination and m.expected_receipt_type not in ('WebhookReceipt', 'EndpointReceipt'));
begin
    select array_agg(f.row_id order by h.event_id, f.place), array_agg(f.event_id order by h.event_id, f.place),
        array_agg(h.event_id order by h.event_id, f.place)
    into row_ids, event_ids, heads
    from seapost.delivery_ready as r
    cross join lateral (
        select h.event_id, h.order_key from seapost.ordering_head as h
        where h.event_id = r.event_id and h.destination = p_destination offset 0) as h
    cross join lateral (
        select l.row_id, n.event_id, row_number() over next as place,
            bool_and(l.row_id is not null) over next as is_unbroken
        from (select n.event_id, n.revision from seapost.delivery_ready as n
              where n.destination = p_destination and n.order_key = h.order_key
              order by n.revision, n.event_id limit p_count) as n
        left join lateral (
            select l.ctid as row_id from seapost.delivery_ready as l
            where l.event_id = n.event_id and l.destination = p_destination and l.blocked and not l.scheduled
              and l.available_at <= p_moment and l.member_id = any (v_members)
              and (l.attempt_count = 0 or l.attempt_count = seapost.delivery_untried(l.event_id, p_destination))
            for update skip locked) as l on true
        window next as (order by n.revision, n.event_id)) as f
    where r.ctid = any (p_head_rows) and r.member_id = any (v_members) and f.is_unbroken
      and (r.attempt_count = 0 or r.attempt_count = seapost.delivery_untried(r.event_id, p_destination));
end $$;
