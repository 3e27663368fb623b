-- Purpose: pauses a destination whose endpoint answered 410, and returns whether that changed anything. The caller must
-- still hold the lease of the attempt that got the answer (WHK-06).
-- Locks: as destination_set_paused_v1.
-- Errors: as destination_set_paused_v1.
create or replace function seapost.destination_gone_v1(
    p_destination text, p_event_id uuid, p_attempt_id bigint, p_token uuid
)
returns boolean
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform from seapost.delivery_lease as l
    where l.event_id = p_event_id and l.destination = p_destination
      and l.attempt_id = p_attempt_id and l.token = p_token;
    if not found then
        return false;
    end if;
    return seapost.destination_set_paused_v1(p_destination, true, 'dispatcher: the endpoint answered 410 Gone');
end $$;
