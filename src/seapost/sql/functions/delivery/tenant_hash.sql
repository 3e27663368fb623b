-- Purpose: a non-negative hash of an envelope's tenant kind and ID, which determines its tenant shard. A task of
-- Celery's relay names its shard instead, at the start of its payload (DJG-05). It is one expression without settings,
-- so that the planner inlines it; a function call would cost more than the hash.
-- Locks: none.
-- Errors: 22P02 or 22021 when the envelope is not JSON in UTF-8.
create or replace function seapost.delivery_tenant_hash(p_envelope bytea)
returns int
language sql
immutable
parallel safe
as $$
    select coalesce(
        case when pg_catalog.position(pg_catalog.substr(p_envelope, 1, 1000), '"args":[{"$lane":'::pg_catalog.bytea)
                operator(pg_catalog.>) 0
            then pg_catalog.substring(pg_catalog.encode(pg_catalog.substr(p_envelope, 1, 1000), 'escape'),
                '"payload":[{]"args":[[][{]"[$]lane":([0-9]{1,3})[}]')::pg_catalog.int4 end,
        pg_catalog.jsonb_hash(
            (pg_catalog.convert_from(p_envelope, 'UTF8')::pg_catalog.jsonb operator(pg_catalog.->) 'tenant')
                operator(pg_catalog.-) '{workspaceId,projectId}'::pg_catalog.text[]) operator(pg_catalog.&) 2147483647)
$$;
