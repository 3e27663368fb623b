-- Purpose: a text that changes when the database is restored from a dump, recovered to a point in time, copied, or
-- taken over by a standby. A restart or a crash leaves it. Null on a standby, which has no history of its own.
-- Locks: none.
-- Errors: none.
create or replace function seapost.incarnation_identity()
returns text
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_objects constant text := concat_ws('/', (select d.oid from pg_database as d where d.datname = current_database()),
        'seapost.incarnation'::regclass::oid);
begin
    if pg_is_in_recovery() then
        return null;
    end if;
    return concat_ws('/', v_objects, (select s.system_identifier from pg_control_system() as s),
        left(pg_walfile_name(pg_current_wal_lsn()), 8));
exception when insufficient_privilege or feature_not_supported or object_not_in_prerequisite_state then
    return v_objects;  -- some managed services hide their control file or WAL
end $$;
