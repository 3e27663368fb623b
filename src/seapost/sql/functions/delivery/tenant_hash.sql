-- Purpose: a non-negative hash of an envelope's tenant kind and ID, which determines its tenant shard. It is one
-- expression without settings, so that the planner inlines it; a function call would cost more than the hash.
-- Locks: none.
-- Errors: 22P02 or 22021 when the envelope is not JSON in UTF-8.
create or replace function seapost.delivery_tenant_hash(p_envelope bytea)
returns int
language sql
immutable
parallel safe
as $$
    select pg_catalog.jsonb_hash(
        (pg_catalog.convert_from(p_envelope, 'UTF8')::pg_catalog.jsonb operator(pg_catalog.->) 'tenant')
            operator(pg_catalog.-) '{workspaceId,projectId}'::pg_catalog.text[]) operator(pg_catalog.&) 2147483647
$$;
