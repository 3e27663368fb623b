-- Purpose: ends the backoff of up to `p_limit` pending deliveries, or of one event's, and returns their number.
-- Delayed, blocked and quarantined deliveries and all failure counts are unchanged. Every call is audited (DST-02).
-- Locks: the delivery_ready rows, SKIP LOCKED.
-- Errors: SP012 wrong isolation level, SP013 invalid argument or unknown destination.
create or replace function seapost.destination_retry_now_v1(
    p_destination text, p_event_id uuid, p_limit int, p_actor text
)
returns int
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_now constant timestamptz := seapost.clock_now();
    v_count int;
begin
    perform seapost.destination_check(p_destination, p_actor);
    if p_limit is null or p_limit not between 1 and 1000000 then
        raise exception using errcode = 'SP013', message = 'p_limit must be 1 to 1000000';
    end if;
    update seapost.delivery_ready as u set available_at = v_now
    where u.ctid = any (array(
        select r.ctid from seapost.delivery_ready as r
        where r.destination = p_destination and not r.blocked and not r.scheduled and r.available_at > v_now
          and (p_event_id is null or r.event_id = p_event_id)
        limit p_limit for update skip locked));
    get diagnostics v_count = row_count;
    perform seapost.audit_append(p_actor, 'destination.retry_now',
        concat_ws('/', p_destination, p_event_id) || '=' || v_count, null);
    perform seapost.outbox_notify_sleepers(array[p_destination]);
    return v_count;
end $$;
