-- Purpose: whether a subscriber takes an unknown event from a republication for all. It has not asked for one that is
-- beyond its horizon, and so may have been applied, nor for one that an operator has skipped.
-- Locks: none.
-- Errors: none.
create or replace function seapost.stream_is_welcome(p_stream text, p_event_id uuid, p_horizon uuid)
returns boolean
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    return p_event_id > p_horizon and not exists (
        select from seapost.stream_mark as m
        where m.event_id = p_event_id and m.stream = p_stream and m.mark = 'skipped');
end $$;
