-- Purpose: records that an application needs this database's events archived, so that a policy that deletes them is
-- refused from now on.
-- Locks: the row of the settings.
-- Errors: SP013 invalid argument.
create or replace function seapost.retention_require_archives_v1(p_application text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform seapost.audit_check_actor(p_application);
    update seapost.retention_setting as s set archives_required_by = p_application, deletes = false
    where s.archives_required_by is distinct from p_application;
end $$;
