-- Purpose: whether a projection version needs nothing more from an archive: it was read for the version, or is waived.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_is_archive_settled_v1(
    p_name text, p_version text, p_archive text, p_manifest_digest bytea
)
returns boolean
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select exists (select from seapost.projection_archive_read as r
                   where (r.projection_name, r.projection_version) = (p_name, p_version)
                     and r.manifest_digest = p_manifest_digest)
        or exists (select from seapost.projection_waiver as w
                   where (w.projection_name, w.projection_version, w.kind) = (p_name, p_version, 'archive')
                     and w.subject = p_archive)
$$;
