-- Purpose: whether this database has a policy that deletes and how long ago that ran, whether it has ever archived or
-- must do so, and the age of its oldest event or receipt.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_growth_v1(
    out deletes boolean, out idle interval, out has_archives boolean, out needs_archives boolean, out age interval
)
returns record
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select s.deletes, seapost.clock_now() - s.deleted_at,
        exists (select from seapost.archive as a where a.archive_id <> 0 and a.sealed_at is not null),
        s.archives_required_by is not null or exists (select from seapost.projection_version) or exists (
            select from seapost.delivery_set_member as m
            join seapost.delivery_set_version as v on v.definition_id = m.definition_id
            where v.status = 'active' and m.projection_name is not null),
        seapost.clock_now() - least(
            (select e.created_at from seapost.event as e order by e.event_id limit 1),
            (select min(i.committed_at) from seapost.retention_consumers_v1() as c (name) cross join lateral (
                select i.committed_at from seapost.inbox_receipt as i
                where i.consumer = c.name order by i.event_id limit 1) as i))
    from seapost.retention_setting as s
$$;
