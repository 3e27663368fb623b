-- Purpose: whether a queue ID is in a credential's scope, which is all queues or an explicit set (AUT-13). Does not
--   check the queue's namespace: the IDs in a scope, and the rows being accessed, belong to the credential's namespace.
-- Locks: none.
-- Errors: none.
create or replace function orbit.access_queue_in_scope(p_credential orbit.credentials, p_queue_id text)
returns boolean
language sql
immutable
as $$ select p_credential.all_queues or p_queue_id = any(p_credential.queue_ids) $$;
