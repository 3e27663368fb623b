-- Purpose: creates the cluster-wide NOLOGIN roles of a service; grant them to your own login roles. A producer's owner
--   role may append events and check that they exist (AMB-41). Operations appends none, but reads the local outbox
--   (OPS-17). Idempotent; a DBA can run it if the installer cannot create roles.
do $$
declare
    v_role text;
begin
    foreach v_role in array array[
        'oceanway_THIS_SCHEMA_owner', 'oceanway_THIS_SCHEMA_service', 'oceanway_THIS_SCHEMA_consumer',
        'oceanway_THIS_SCHEMA_reader', 'oceanway_auditor'
    ] loop
        if not exists (select from pg_catalog.pg_roles as r where r.rolname = v_role) then
            begin
                execute format('create role %I nologin', v_role);
            exception when duplicate_object or unique_violation then
                null;  -- a concurrent installer created it
            end;
        end if;
    end loop;
    if 'THIS_SCHEMA' = 'operations' then
        if not pg_catalog.pg_has_role('oceanway_THIS_SCHEMA_owner', 'seapost_auditor', 'member') then
            grant seapost_auditor to oceanway_THIS_SCHEMA_owner;
        end if;
        return;
    end if;
    if not pg_catalog.pg_has_role('oceanway_THIS_SCHEMA_owner', 'seapost_producer', 'member') then
        grant seapost_producer to oceanway_THIS_SCHEMA_owner;
    end if;
    if to_regclass('seapost.event') is not null then
        grant usage on schema seapost to oceanway_THIS_SCHEMA_owner;
        grant references, select (event_id) on seapost.event to oceanway_THIS_SCHEMA_owner;
    end if;
end $$;
