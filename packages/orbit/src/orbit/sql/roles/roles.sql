-- Purpose: the cluster-wide roles of Orbit. Idempotent; a DBA may run it where the installer may not create roles.
-- None can log in: grant them to your own login roles. Time limits belong to sessions, so the pools set them.
do $$
declare
    v_role text;
begin
    foreach v_role in array array['orbit_owner', 'orbit_server', 'orbit_operator', 'orbit_auditor'] loop
        if not exists (select from pg_catalog.pg_roles as r where r.rolname = v_role) then
            begin
                execute format('create role %I nologin', v_role);
            exception when duplicate_object or unique_violation then
                null;  -- a concurrent installer has just created it
            end;
        end if;
    end loop;
end $$;
