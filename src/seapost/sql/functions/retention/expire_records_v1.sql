-- Purpose: under the policy that deletes, removes up to 5,000 rows each of the records older than `p_days`: ended jobs
-- without deliveries, their authorizations, purges, and the audit log. That keeps its records of policies, legal holds,
-- routes, archives and dismissed stream problems. Returns the number of rows.
-- Locks: as retention_expiry; the rows deleted.
-- Errors: as retention_expiry.
create or replace function seapost.retention_expire_records_v1(p_days int, p_actor text)
returns bigint
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_expiry constant timestamptz := seapost.retention_expiry(p_days, p_actor);
    v_count bigint;
begin
    if v_expiry is null or not (select s.deletes from seapost.retention_setting as s) then
        return 0;
    end if;
    insert into seapost.receipt_release (consumer, transaction_id) values ('', pg_current_xact_id());
    with jobs as (
        delete from seapost.redelivery_job as j where j.job_id = any (array(
            select o.job_id from seapost.redelivery_job as o
            where o.ended_at < v_expiry
              and not exists (select from seapost.delivery_generation as g where g.job_id = o.job_id) limit 5000))
        returning 1),
    authorizations as (
        delete from seapost.redelivery_authorization as a where a.authorization_id = any (array(
            select o.authorization_id from seapost.redelivery_authorization as o where o.expires_at < v_expiry
            except select j.authorization_id from seapost.redelivery_job as j
            except select g.authorization_id from seapost.delivery_generation as g limit 5000))
        returning 1),
    runs as (
        delete from seapost.retention_run as r where r.ended_at < v_expiry and r.manifest_digests = '{}' returning 1),
    records as (
        delete from seapost.audit_record as a where a.audit_id = any (array(
            select o.audit_id from seapost.audit_record as o
            where o.occurred_at < v_expiry
              and o.action !~ '^(retention[.](set|hold|release)$|stream[.]dismiss$|delivery_set[.]|archive[.])'
            limit 5000))
        returning 1)
    select count(*) into v_count
    from (table jobs union all table authorizations union all table runs union all table records) as d;
    delete from seapost.receipt_release as r where r.consumer = '';
    return v_count;
end $$;
