-- Purpose: the cluster-wide roles of core, and what its owner needs from the kernel of this database: to append events
-- and to check that they exist (AMB-41). Idempotent; a DBA may run it where the installer may not create roles.
-- None can log in: grant them to your own login roles.
do $$
declare
    v_role text;
begin
    foreach v_role in array array[
        'oceanway_core_owner', 'oceanway_core_service', 'oceanway_core_consumer', 'oceanway_core_reader',
        'oceanway_auditor'
    ] loop
        if not exists (select from pg_catalog.pg_roles as r where r.rolname = v_role) then
            begin
                execute format('create role %I nologin', v_role);
            exception when duplicate_object or unique_violation then
                null;  -- another installer on this server made it a moment ago
            end;
        end if;
    end loop;
    if not pg_catalog.pg_has_role('oceanway_core_owner', 'seapost_producer', 'member') then
        grant seapost_producer to oceanway_core_owner;
    end if;
    if to_regclass('seapost.event') is not null then
        grant usage on schema seapost to oceanway_core_owner;
        grant references, select (event_id) on seapost.event to oceanway_core_owner;
    end if;
end $$;
