-- Purpose: for each stream that this database subscribes to, the lowest event ID that may still arrive for the first
-- time. It is null if a producer has not said so. A horizon beyond it would refuse that event (RET-10).
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_awaited_v1()
returns table (stream text, event_id uuid)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select w.stream, case when count(*) = count(w.event_id) then min(w.event_id::text collate "C")::uuid end
    from (select c.stream, c.owed_from as event_id from seapost.stream_source as c
          where c.heard_at is not null
          union all select e.stream, e.event_id from seapost.stream_event as e) as w
    where w.stream in (select s.stream from seapost.stream_subscription as s)
    group by w.stream
$$;
