-- Purpose: whether an event was deleted without an archive. Null if its ID is beyond the horizon of a database that has
-- deleted events, which cannot tell.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_is_deleted_v1(p_event_id uuid)
returns boolean
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select case
        when exists (select from seapost.archived_event as t where t.event_id = p_event_id and t.archive_id = 0)
            then true
        when p_event_id <= (select h.event_id from seapost.outbox_horizon as h)
            and exists (select from seapost.archive as a where a.archive_id = 0) then null
        else false end
$$;
