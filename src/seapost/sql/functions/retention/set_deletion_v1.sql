-- Purpose: sets the policy that deletes events after `p_days` without archiving them, until retention_set_v1 sets
-- another. Partitions are no longer than that, so rows are not deleted from the one that takes appends (RET-05).
-- Locks: as retention_check_deletion; the row of the settings.
-- Errors: SP013 invalid argument; as retention_check_deletion.
create or replace function seapost.retention_set_deletion_v1(p_days int, p_actor text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform seapost.audit_check_actor(p_actor);
    if (p_days between 1 and 3660) is not true then
        raise exception using errcode = 'SP013', message = 'p_days must be 1 to 3660';
    end if;
    perform seapost.retention_check_deletion();
    update seapost.retention_setting as s
    set deletes = true, keep_days = p_days, partition_days = least(p_days, 90),
        ahead_count = greatest(s.ahead_count, 2),
        receipt_days = greatest(s.receipt_days, p_days + 1), decided_by = p_actor, decided_at = seapost.clock_now(),
        deleted_at = case when s.deletes then s.deleted_at else seapost.clock_now() end
    where not s.deletes or s.keep_days <> p_days;
    if found then
        perform seapost.audit_append(p_actor, 'retention.set',
            format('events are deleted after %s days, without archives', p_days), null);
    end if;
end $$;
