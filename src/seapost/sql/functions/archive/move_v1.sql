-- Purpose: records a new location for the sealed archive with this name and manifest. The caller has read it there
-- (RET-05).
-- Locks: the archive's row.
-- Errors: SP013 invalid argument; SP050 this database has sealed no such archive.
create or replace function seapost.archive_move_v1(
    p_source_id text, p_manifest_digest bytea, p_location text, p_actor text
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_before text;
begin
    perform seapost.audit_check_actor(p_actor);
    if (length(p_location) between 1 and 500) is not true then
        raise exception using errcode = 'SP013', message = 'p_location must have 1 to 500 characters';
    end if;
    select a.location into v_before from seapost.archive as a
    where a.source_id = p_source_id and a.manifest_digest = p_manifest_digest for update;
    if not found then
        raise exception using errcode = 'SP050',
            message = format('this database has not sealed archive %s with this manifest', left(p_source_id, 100));
    elsif v_before <> p_location then
        update seapost.archive as a set location = p_location where a.source_id = p_source_id;
        perform seapost.audit_append(p_actor, 'archive.move',
            left(format('%s to %s from %s', p_source_id, p_location, v_before), 500),
            p_manifest_digest);
    end if;
end $$;
