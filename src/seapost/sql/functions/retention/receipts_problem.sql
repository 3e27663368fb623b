-- Purpose: returns why no receipt of a projection version may be deleted, or null if those of purged events may (TST-39
-- to TST-42).
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_receipts_problem(p_version seapost.projection_version)
returns text
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_kept_until constant timestamptz := p_version.retired_at
        + (select make_interval(days => s.receipt_days) from seapost.retention_setting as s);
begin
    return case
        when p_version.state is null or p_version.receipt_key is null then
            'they belong to no projection version; a redelivered event would be applied twice'
        when p_version.state <> 'retired'
            then format('the version is %s, and events can still be delivered to it', p_version.state)
        when p_version.rollback_until > seapost.clock_now()
            then format('its rollback window is open until %s', p_version.rollback_until)
        when v_kept_until > seapost.clock_now() then format('they are retained until %s', v_kept_until)
        when exists (select from seapost.projection_pointer as t
            where (t.projection_name, t.projection_version) = (p_version.projection_name, p_version.projection_version))
            then 'readers still use the version'
        when exists (select from seapost.projection_cutover as c where c.projection_name = p_version.projection_name
            and p_version.projection_version in (c.from_version, c.to_version)) then 'a cutover refers to the version'
        when exists (
            select from seapost.delivery_set_member as m
            join seapost.delivery_set_version as s on s.definition_id = m.definition_id
            where s.status = 'active' and m.projection_name = p_version.projection_name
              and m.projection_version = p_version.projection_version) then 'the active delivery set routes to it'
        when seapost.completeness_unfinished(p_version.projection_name, p_version.projection_version) > 0
            then 'it has unfinished deliveries'
        when exists (select from seapost.delivery_undelivered as q
            join seapost.delivery_set_member as m on m.member_id = q.member_id and q.outcome = 'quarantined'
            where m.projection_name = p_version.projection_name and m.projection_version = p_version.projection_version)
            then 'deliveries to it are in quarantine'
        when exists (select from seapost.projection_version as v
                     where v.receipt_key = p_version.receipt_key and v.state <> 'retired')
            then 'another version uses them'
        when not exists (select from seapost.source_floor as f where f.floor > '00000000-0000-0000-0000-000000000000')
            then 'their events must be purged first'
        when not exists (select from seapost.archive as a join seapost.recovery_baseline as b
                on b.archive_id = a.archive_id and b.manifest_digest = a.manifest_digest where a.sealed_at is not null)
            then 'their events are not in an approved archive' end;
end $$;
