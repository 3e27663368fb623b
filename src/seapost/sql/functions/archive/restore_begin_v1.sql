-- Purpose: marks an empty database as a restore target. Only the schema owner can restore, so runtime roles cannot use
-- it to forge history.
-- Locks: SHARE on the checked tables, to the end of the transaction.
-- Errors: SP013 invalid argument; SP052 the database holds events or receipts already.
create or replace function seapost.archive_restore_begin_v1(p_actor text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    perform seapost.audit_check_actor(p_actor);
    lock table seapost.accepted_event, seapost.archive, seapost.event, seapost.inbox_receipt in share mode;
    if exists (select from seapost.event) or exists (select from seapost.accepted_event)
        or exists (select from seapost.inbox_receipt)
       or exists (select from seapost.archive) then
        raise exception using errcode = 'SP052', message = 'archives must be restored into an empty database';
    end if;
    insert into seapost.restored_database (marked_at, marked_by) values (seapost.clock_now(), p_actor)
    on conflict do nothing;
    perform seapost.audit_append(p_actor, 'archive.restore', 'database', null);
end $$;
