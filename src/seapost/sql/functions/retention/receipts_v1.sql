-- Purpose: deletes the next receipts of a permanently retired projection version, oldest first, and returns the count.
-- A receipt is deleted only after its event was purged to an approved archive. Receipts of consumers other than
-- projections are left to retention_expire_receipts_v1 (RET-10, RET-11, AMB-42).
-- Locks: the version row; the receipts it deletes.
-- Errors: SP013 invalid argument; SP063 the receipts cannot be deleted, with the reason.
create or replace function seapost.retention_receipts_v1(p_name text, p_version text, p_limit int, p_actor text)
returns bigint
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
declare
    v_version seapost.projection_version;
    v_problem text;
    v_deleted bigint;
begin
    perform seapost.audit_check_actor(p_actor);
    if p_limit is null or p_limit not between 1 and 100000 then
        raise exception using errcode = 'SP013', message = 'p_limit must be 1 to 100000';
    end if;
    select v.* into v_version from seapost.projection_version as v
    where v.projection_name = p_name and v.projection_version = p_version for update;
    v_problem := seapost.retention_receipts_problem(v_version);
    if v_problem is not null then
        raise exception using errcode = 'SP063', message = 'cannot delete receipts: ' || v_problem,
            detail = format('%s version %s', p_name, p_version);
    end if;
    insert into seapost.receipt_release (consumer, transaction_id) values (v_version.receipt_key, pg_current_xact_id());
    delete from seapost.inbox_receipt as i
    where i.consumer = v_version.receipt_key and i.event_id = any (array(
        select r.event_id from seapost.inbox_receipt as r
        where r.consumer = v_version.receipt_key and r.event_id < (select max(f.floor::text collate "C")::uuid
            from seapost.source_floor as f)
          and seapost.retention_has_left(r.event_id)
        order by r.event_id limit p_limit));
    get diagnostics v_deleted = row_count;
    delete from seapost.receipt_release as r where r.consumer = v_version.receipt_key;
    if v_deleted > 0 then
        perform seapost.audit_append(p_actor, 'retention.receipts',
            format('%s@%s: %s receipts', p_name, p_version, v_deleted), null);
    end if;
    return v_deleted;
end $$;
