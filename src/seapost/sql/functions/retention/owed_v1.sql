-- Purpose: returns each consumer's oldest queued or quarantined event. Its receipt horizon must stay below that event.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_owed_v1()
returns table (consumer text, event_id uuid)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select h.consumer, min(h.event_id::text collate "C")::uuid
    from seapost.retention_holders_v1('ffffffff-ffff-ffff-ffff-ffffffffffff', null) as h
    where h.reason <> 'job' group by h.consumer
$$;
