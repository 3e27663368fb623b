-- Purpose: discards the file list of an unsealed archive, after files were lost or to change its location. Its events
-- stay registered, so the new files must contain all of them.
-- Locks: the archive's row.
-- Errors: SP013 invalid argument; SP051 there is no such archive, or it is sealed.
create or replace function seapost.archive_restart_v1(p_archive_id int, p_location text, p_actor text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_source_id text;
begin
    perform seapost.audit_check_actor(p_actor);
    update seapost.archive as a set location = p_location || '/' || a.source_id
    where a.archive_id = p_archive_id and a.sealed_at is null returning a.source_id into v_source_id;
    if not found then
        raise exception using errcode = 'SP051', message = 'only an unsealed archive can be restarted';
    end if;
    delete from seapost.archive_file as f where f.archive_id = p_archive_id;
    perform seapost.audit_append(p_actor, 'archive.restart', v_source_id, null);
end $$;
