-- Purpose: sets the retention policy: partition length, partitions created ahead, and event and receipt retention
-- (RET-02). It ends a policy that deletes without archives.
-- Locks: the row of the settings.
-- Errors: SP013 invalid argument; SP062 receipt retention is not longer than event retention.
create or replace function seapost.retention_set_v1(
    p_partition_days int, p_ahead_count int, p_keep_days int, p_receipt_days int, p_actor text
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform seapost.audit_check_actor(p_actor);
    if p_partition_days is null or p_partition_days not between 1 and 366 or p_ahead_count is null
        or p_ahead_count not between 1 and 12
       or p_keep_days is null or p_keep_days not between 1 and 36600 or p_receipt_days is null then
        raise exception using errcode = 'SP013',
            message = 'p_partition_days must be 1 to 366, p_ahead_count 1 to 12, p_keep_days 1 to 36600, '
                'and p_receipt_days not null';
    end if;
    if p_receipt_days <= p_keep_days then
        raise exception using errcode = 'SP062',
            message = format(
                'receipts must be kept longer than events: p_receipt_days (%s) must exceed p_keep_days (%s)',
                p_receipt_days, p_keep_days),
            detail = 'without its receipt, a redelivered event would be applied twice';
    end if;
    update seapost.retention_setting as s
    set partition_days = p_partition_days, ahead_count = p_ahead_count, keep_days = p_keep_days,
        receipt_days = p_receipt_days, deletes = false, decided_by = p_actor, decided_at = seapost.clock_now();
    perform seapost.audit_append(p_actor, 'retention.set',
        format('partitions of %s days, %s ahead, events %s days, receipts %s days',
        p_partition_days, p_ahead_count, p_keep_days, p_receipt_days), null);
end $$;
