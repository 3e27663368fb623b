-- Purpose: returns the envelope of a delivery, and its size, which is known without detoasting it. To let the planner
-- inline it, the function is one query with qualified names and no search_path setting.
-- Locks: none.
-- Errors: none.
create or replace function seapost.delivery_envelope(p_event_id uuid, p_destination text)
returns table (envelope bytea, bytes int)
language sql
stable
as $$
    select e.envelope, pg_catalog.octet_length(e.envelope) from seapost.event as e where e.event_id = p_event_id
    union all  -- reached only for a purged event that is replayed from an archive
    select x.envelope, pg_catalog.octet_length(x.envelope) from seapost.redelivery_envelope as x
    where x.event_id = p_event_id and x.destination = p_destination
    limit 1  -- also forces one probe per row; a join planned on an empty table would read every event
$$;
