-- Purpose: the valid credentials that see another application although no operator has said so, with the shared
--   queue (AUT-16). `orbit migrate up` runs this body on earlier schemas, so it calls no function of Orbit, and leaves
--   own_results and all_results unqualified: where a column is missing, the enclosing query supplies it.
-- Locks: none
-- Errors: none
create or replace function orbit.credential_unstated()
returns table (namespace text, application text, credential_id text, queue text, queue_id text)
language sql
stable
as $$
    select n.name::text as namespace, a.name::text as application, c.credential_id::text, q.name::text as queue,
        q.queue_id::text
    from orbit.credentials as c
    join orbit.applications as a using (namespace_id, application_id)
    join orbit.namespaces as n using (namespace_id)
    join orbit.queues as q on q.namespace_id = c.namespace_id and (c.all_queues or q.queue_id = any (c.queue_ids))
    where not own_results and not all_results and c.revoked_at is null and (c.expires_at <= now()) is not true
      and (c.actions && '{events:manage,events:consume}' or c.actions @> '{tasks:create,tasks:work}')
      and (exists (
            select from orbit.credentials as o
            where o.namespace_id = c.namespace_id and o.application_id <> c.application_id
              and o.revoked_at is null and (o.expires_at <= now()) is not true
              and 'tasks:create' = any (o.actions) and (o.all_queues or q.queue_id = any (o.queue_ids)))
        or exists (
            select from orbit.applications as o, lateral (
                select from orbit.tasks as t
                where t.application_id = o.application_id and t.queue_id = q.queue_id limit 1) as t
            where o.namespace_id = c.namespace_id and o.application_id <> c.application_id))
$$;
