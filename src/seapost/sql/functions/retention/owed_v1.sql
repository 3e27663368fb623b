-- Purpose: returns each consumer's oldest queued or quarantined event. Its receipt horizon must stay below that event.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_owed_v1()
returns table (consumer text, event_id uuid)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select m.consumer_name, min(w.event_id::text collate "C")::uuid
    from (select r.event_id, r.member_id from seapost.delivery_ready as r
          union all select l.event_id, l.member_id from seapost.delivery_lease as l
          union all select q.event_id, q.member_id from seapost.delivery_undelivered as q where q.outcome = 'quarantined') as w
    join seapost.delivery_set_member as m on m.member_id = w.member_id
    group by m.consumer_name
$$;
