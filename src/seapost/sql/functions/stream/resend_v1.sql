-- Purpose: stream_resend_v2 for all subscribers.
-- Locks: those of stream_resend_v2.
-- Errors: those of stream_resend_v2.
create or replace function seapost.stream_resend_v1(
    p_destination text, p_first_at timestamptz, p_last_at timestamptz, p_actor text
)
returns int
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return seapost.stream_resend_v2(p_destination, p_first_at, p_last_at, p_actor, null);
end $$;
