-- Purpose: the cluster-wide roles of Seapost. Idempotent; a DBA can run it if the installer may not create roles. None
-- can log in: grant them to your own login roles. The connection pools set timeouts per session.
do $$
declare
    v_role text;
begin
    foreach v_role in array array[
        'seapost_owner', 'seapost_producer', 'seapost_dispatcher',
        'seapost_consumer', 'seapost_operator', 'seapost_auditor', 'seapost_verifier', 'seapost_keeper'
    ] loop
        if not exists (select from pg_catalog.pg_roles as r where r.rolname = v_role) then
            begin
                execute format('create role %I nologin', v_role);
            exception when duplicate_object or unique_violation then
                null;  -- a concurrent installer created it
            end;
        end if;
    end loop;
end $$;
