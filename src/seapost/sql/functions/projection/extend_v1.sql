-- Purpose: adds event types to a registered projection version, unless it has passed over one of their events, and
-- returns whether it did. The version then needs a rebuild, which reads its archives again (REF-05).
-- Locks: the advisory locks "projection register" and, exclusive, "projection claim" of the version, to the end of the
-- transaction; the version row.
-- Errors: SP013 invalid argument; SP034 a cutover to the version is in progress.
create or replace function seapost.projection_extend_v1(
    p_name text, p_version text, p_event_types text[], p_schema_versions text[], p_actor text
)
returns boolean
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if cardinality(p_event_types) is distinct from cardinality(p_schema_versions)
       or cardinality(p_event_types) > 1000 then
        raise exception using errcode = 'SP013',
            message = 'paired array arguments must have the same length, at most 1000';
    end if;
    perform pg_advisory_xact_lock(hashtextextended('seapost.projection.register', 0));
    -- Waits for the transactions that may be passing over an event, and fences a rebuild of the former types.
    perform seapost.projection_claim_v1(p_name, p_version, p_actor);
    if exists (select from seapost.projection_changes_v1(p_name, p_version, p_event_types, p_schema_versions, false)
               where change = 'passed') then
        return false;
    end if;
    update seapost.projection_version as v set declared_digest = null  -- one that differs must go on failing proofs
    where (v.projection_name, v.projection_version) = (p_name, p_version)
      and v.declared_digest = seapost.completeness_declared(p_name, p_version);
    insert into seapost.projection_support (projection_name, projection_version, event_type, schema_version)
    select p_name, p_version, u.* from unnest(p_event_types, p_schema_versions) as u on conflict do nothing;
    update seapost.projection_version as v set declared_digest = seapost.completeness_declared(p_name, p_version)
    where (v.projection_name, v.projection_version) = (p_name, p_version) and v.declared_digest is null;
    delete from seapost.projection_archive_read as r
    where (r.projection_name, r.projection_version) = (p_name, p_version);
    update seapost.projection_rebuild as r set has_gained_types = true, finished_at = null
    where (r.projection_name, r.projection_version) = (p_name, p_version);
    perform seapost.audit_append(p_actor, 'projection.extend', p_name || '@' || p_version, null);
    return true;
end $$;
