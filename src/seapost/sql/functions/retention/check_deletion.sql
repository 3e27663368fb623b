-- Purpose: raises if something needs this database's events to be archived: an application that said so, a projection
-- here, or an active route to a projection anywhere.
-- Locks: the advisory lock "projection register".
-- Errors: SP060 the history is needed, SP012 wrong isolation level.
create or replace function seapost.retention_check_deletion()
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_name text;
begin
    if current_setting('transaction_isolation') <> 'read committed' then
        raise exception using errcode = 'SP012', message = 'events must be deleted in a READ COMMITTED transaction';
    end if;
    perform pg_advisory_xact_lock(hashtextextended('seapost.projection.register', 0));
    v_name := coalesce(
        (select s.archives_required_by from seapost.retention_setting as s),
        (select 'projection ' || min(v.projection_name) from seapost.projection_version as v),
        (select 'projection ' || min(m.projection_name) from seapost.delivery_set_member as m
         join seapost.delivery_set_version as v on v.definition_id = m.definition_id where v.status = 'active'));
    if v_name is not null then
        raise exception using errcode = 'SP060', message = format(
            'maintenance.delete_after_days is refused, because %s needs the history of database %s; '
            'use archive_to and keep_days instead, and run `seapost maintain` daily', v_name, current_database());
    end if;
end $$;
