-- Purpose: whether an application has this name: in the namespace of a queue, or in any if p_queue_id is null.
-- Locks: none
-- Errors: none
create or replace function orbit.status_has_application_v1(p_application text, p_queue_id text)
returns boolean
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select exists (
        select from orbit.applications as a
        where a.name = p_application and (p_queue_id is null
            or a.namespace_id = (select q.namespace_id from orbit.queues as q where q.queue_id = p_queue_id)))
$$;
