-- Purpose: whether an event is at or below the announced horizon of a route's consumer, which would refuse it (RET-10).
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_is_expired(p_member_id int, p_event_id uuid)
returns boolean
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    return exists (
        select from seapost.consumer_horizon as h join seapost.delivery_set_member as m on m.consumer_name = h.consumer
        where m.member_id = p_member_id and m.projection_name is null and p_event_id <= h.event_id
          and not (exists (select from seapost.inbox_horizon as i where i.consumer = h.consumer)
                   and seapost.retention_keeps_receipts(p_event_id)));
end $$;
