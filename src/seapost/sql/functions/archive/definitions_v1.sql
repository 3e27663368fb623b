-- Purpose: returns the delivery set definitions used by an archive's events, with their canonical JSON.
-- Locks: none.
-- Errors: none.
create or replace function seapost.archive_definitions_v1(p_archive_id int)
returns table (
    delivery_set_version text, definition_schema_version text, digest_algorithm_version text, definition_digest bytea,
    candidate bytea
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select v.delivery_set_version, v.definition_schema_version, v.digest_algorithm_version,
        v.definition_digest, v.candidate
    from seapost.delivery_set_version as v
    where v.definition_id in (
        select unnest(f.definition_ids) from seapost.archive_file as f where f.archive_id = p_archive_id)
    order by v.delivery_set_version
$$;
