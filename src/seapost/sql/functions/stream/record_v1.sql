-- Purpose: stream_record_v2 for a caller that cannot tell replays from first publications.
-- Locks: those of stream_record_v2.
-- Errors: those of stream_record_v2.
create or replace function seapost.stream_record_v1(p_destination text, p_events json[])
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform seapost.stream_record_v2(p_destination, p_events, null, null);
end $$;
