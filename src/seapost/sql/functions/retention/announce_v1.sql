-- Purpose: retention_announce_v2 for a consumer in another database.
-- Locks: the advisory lock "retention hold", which excludes redelivery batches; the row written.
-- Errors: SP012 wrong isolation level.
create or replace function seapost.retention_announce_v1(p_consumer text, p_event_id uuid, p_is_reached boolean)
returns boolean
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    select seapost.retention_announce_v2(p_consumer, p_event_id, p_is_reached, false)
$$;
