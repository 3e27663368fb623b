-- Purpose: ends the backoff of up to `p_limit` pending deliveries, or of those of up to 10,000 events, and returns
-- their number. Delayed, blocked and quarantined deliveries and all failure counts are unchanged. Every call is audited
-- (DST-02).
-- Locks: the delivery_ready rows, SKIP LOCKED.
-- Errors: SP012 wrong isolation level, SP013 invalid argument or unknown destination.
create or replace function seapost.destination_retry_now_v2(
    p_destination text, p_event_ids uuid[], p_limit int, p_actor text
)
returns int
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_custom_plan
as $$
declare
    v_now constant timestamptz := seapost.clock_now();
    v_selected constant int := cardinality(p_event_ids);
    v_count int;
begin
    perform seapost.destination_check(p_destination, p_actor);
    if p_limit is null or p_limit not between 1 and 1000000 then
        raise exception using errcode = 'SP013', message = 'p_limit must be 1 to 1000000';
    elsif v_selected > 10000 then
        raise exception using errcode = 'SP013', message = 'p_event_ids must have at most 10000 items';
    end if;
    update seapost.delivery_ready as u set available_at = v_now
    where u.ctid = any (array(
        select r.ctid from seapost.delivery_ready as r
        where r.destination = p_destination and not r.blocked and not r.scheduled and r.available_at > v_now
          and (p_event_ids is null or r.event_id = any (p_event_ids))
        limit p_limit for update skip locked));
    get diagnostics v_count = row_count;
    perform seapost.audit_append(p_actor, 'destination.retry_now',
        concat_ws('/', p_destination, case v_selected when 1 then p_event_ids[1]::text else v_selected || ' events' end)
            || '=' || v_count, null);
    perform seapost.outbox_notify_sleepers(array[p_destination]);
    return v_count;
end $$;
