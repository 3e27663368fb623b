-- Purpose: destination_retry_now_v2 for one event, or for all if `p_event_id` is null (DST-02).
-- Locks: those of destination_retry_now_v2.
-- Errors: SP012 wrong isolation level, SP013 invalid argument or unknown destination.
create or replace function seapost.destination_retry_now_v1(
    p_destination text, p_event_id uuid, p_limit int, p_actor text
)
returns int
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return seapost.destination_retry_now_v2(
        p_destination, case when p_event_id is not null then array[p_event_id] end, p_limit, p_actor);
end $$;
