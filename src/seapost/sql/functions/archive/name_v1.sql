-- Purpose: returns the name under which to write an unsealed archive. An empty archive takes `p_source_id` before its
-- first file, because every copy of the database has the name that it was created with. So does an archive whose name
-- is `p_unusable`; its file list is discarded, as by archive_restart_v1.
-- Locks: the archive's row.
-- Errors: SP013 invalid argument; SP051 the archive is sealed or does not exist.
create or replace function seapost.archive_name_v1(
    p_archive_id int, p_source_id text, p_location text, p_unusable text, p_actor text
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_archive seapost.archive;
begin
    perform seapost.audit_check_actor(p_actor);
    select a.* into v_archive from seapost.archive as a
    where a.archive_id = p_archive_id and a.sealed_at is null for update;
    if not found then
        raise exception using errcode = 'SP051', message = 'the archive is sealed or does not exist';
    elsif (v_archive.is_named or v_archive.registered_count > 0)
        and v_archive.source_id is distinct from p_unusable then
        return v_archive.source_id;
    end if;
    update seapost.archive as a set source_id = p_source_id, location = p_location || '/' || p_source_id,
        is_named = true
    where a.archive_id = p_archive_id;
    delete from seapost.archive_file as f where f.archive_id = p_archive_id;
    if p_source_id <> v_archive.source_id then
        perform seapost.audit_append(p_actor, 'archive.rename',
            format('%s to %s', v_archive.source_id, p_source_id), null);
    end if;
    return p_source_id;
end $$;
