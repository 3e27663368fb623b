-- Purpose: lists, in key order after `p_after`, the keys whose head is `quarantined`, `retrying`, or `scheduled` with
-- later revisions behind it. A key is written kind/id. `waiting` counts the deliveries behind the head, up to 1,000
-- (KEY-02).
-- Locks: none.
-- Errors: SP013 invalid argument or unknown destination.
create or replace function seapost.ordering_blocked_keys_v1(p_destination text, p_limit int, p_after text default '')
returns table (
    key text, revision bigint, event_id uuid, state text, error_code text, available_at timestamptz, waiting bigint
)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set jit = off
as $$
begin
    if p_limit is null or p_limit not between 1 and 1000 then
        raise exception using errcode = 'SP013', message = 'p_limit must be 1 to 1000';
    elsif not exists (select from seapost.delivery_set_member as m where m.destination = p_destination) then
        raise exception using errcode = 'SP013', message = 'p_destination must be in a registered delivery set';
    end if;
    return query
    select h.order_key, h.revision, h.event_id,
        case when p.attempts is null then 'quarantined' when p.scheduled then 'scheduled' else 'retrying' end,
        (select f.error_code
         from seapost.delivery_attempt_start as s
         join seapost.delivery_attempt_finish as f on f.event_id = s.event_id and f.attempt_id = s.attempt_id
         where s.event_id = h.event_id and s.destination = p_destination order by s.attempt_number desc limit 1),
        p.available_at,
        (select count(*) from (select from seapost.delivery_ready as r
                               where r.destination = p_destination and r.order_key = h.order_key limit 1000) as c)
    from seapost.ordering_head as h
    left join lateral (
        select r.attempt_count as attempts, r.scheduled, r.available_at from seapost.delivery_ready as r
        where r.event_id = h.event_id and r.destination = p_destination
        union all
        select l.attempt_count - 1, false, null from seapost.delivery_lease as l
        where l.event_id = h.event_id and l.destination = p_destination
        limit 1) as p on true
    where h.destination = p_destination and h.order_key > p_after
      and (p.attempts is null or p.attempts > 0 and p.attempts > seapost.delivery_untried(h.event_id, p_destination)
           or p.scheduled and exists (
          select from seapost.delivery_ready as r
          where r.destination = p_destination and r.order_key = h.order_key offset 0))
    order by h.order_key
    limit p_limit;
end $$;
