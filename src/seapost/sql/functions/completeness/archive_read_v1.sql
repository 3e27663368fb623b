-- Purpose: records that this database holds every event of an archive that a projection version handles. Idempotent.
-- Locks: the row it inserts.
-- Errors: 23503 the version is not registered.
create or replace function seapost.completeness_archive_read_v1(p_name text, p_version text, p_manifest_digest bytea)
returns void
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    insert into seapost.projection_archive_read (projection_name, projection_version, manifest_digest)
    values (p_name, p_version, p_manifest_digest) on conflict do nothing
$$;
