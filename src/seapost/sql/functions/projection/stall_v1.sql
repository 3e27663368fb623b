-- Purpose: records the event that blocks a rebuild, and the reason. A new claim clears it (F40).
-- Locks: the version row.
-- Errors: SP030 the rebuild was taken over or paused.
create or replace function seapost.projection_stall_v1(
    p_name text, p_version text, p_token uuid, p_event_id uuid, p_reason text
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    update seapost.projection_version as v
    set stalled_event_id = p_event_id, stalled_reason = left(p_reason, 200), stalled_at = seapost.clock_now()
    where v.projection_name = p_name and v.projection_version = p_version and v.claim_token = p_token;
    if not found then
        raise exception using errcode = 'SP030', message = 'the rebuild was paused or taken over by another process',
            detail = format('%s version %s', p_name, p_version);
    end if;
end $$;
