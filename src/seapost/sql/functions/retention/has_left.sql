-- Purpose: whether an event has been purged to a sealed archive that passed a test restore, and is under no legal hold.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_has_left(p_event_id uuid)
returns boolean
language sql
stable
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
as $$
    select exists (
        select from seapost.archived_event as e
        join seapost.archived_kind as k on k.kind_id = e.kind_id
        join seapost.archive as a on a.archive_id = e.archive_id and a.sealed_at is not null
        join seapost.source_floor as f on f.source_kind = a.source_kind and e.event_id < f.floor
        where e.event_id = p_event_id
          and exists (select from seapost.recovery_baseline as b
                      where b.archive_id = a.archive_id and b.manifest_digest = a.manifest_digest)
          and not exists (select from seapost.retention_holds_active(seapost.clock_now()) as h
              where h.scope = 'everything' or h.event_type = k.event_type or h.event_id = e.event_id
                 or (h.aggregate_kind, h.aggregate_id) = (k.aggregate_kind, e.aggregate_id)))
       and not exists (select from seapost.event as e where e.event_id = p_event_id)
       and not exists (select from seapost.accepted_event as e where e.event_id = p_event_id)
$$;
