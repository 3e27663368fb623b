-- Purpose: returns why a purge with these counts is blocked, or null if it can proceed. A purge that would retain every
-- event is blocked, unless all are on legal hold, quarantined or scheduled: waiting for those would block all later
-- partitions too (TST-37, TST-38, F70).
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_refusal_v1(p_examined bigint, p_stay_counts jsonb)
returns text
language plpgsql
immutable
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_staying constant bigint := (select coalesce(sum(e.value::bigint), 0) from jsonb_each_text(p_stay_counts) as e);
    v_unproven constant bigint := coalesce((p_stay_counts ->> 'not_archived')::bigint, 0)
        + coalesce((p_stay_counts ->> 'archive_not_proven')::bigint, 0);
    v_passing constant bigint := v_staying - coalesce((p_stay_counts ->> 'legal_hold')::bigint, 0)
        - coalesce((p_stay_counts ->> 'quarantined')::bigint, 0) - coalesce((p_stay_counts ->> 'scheduled')::bigint, 0);
    v_reasons constant text := (
        select string_agg(e.key || ' ' || e.value, ', ' order by e.key) from jsonb_each_text(p_stay_counts) as e);
begin
    return case
        when p_stay_counts ? 'archive_differs' then
            format('the archive differs from the database for %s events and cannot be trusted',
                p_stay_counts ->> 'archive_differs')
        when v_staying = p_examined and p_examined > 0 and v_unproven = p_examined then
            format('none of the %s events is in an approved archive; export one and approve it with a restore drill '
                '(a database snapshot or a projection is no substitute)', p_examined)
        when v_staying = p_examined and v_passing > 0 then 'every event must be retained: ' || v_reasons
        when v_staying > seapost.retention_stay_max() then
            format('%s events must be retained, but a purge can carry over at most %s: %s', v_staying,
                seapost.retention_stay_max(), v_reasons)
            || case when p_stay_counts ? 'scheduled'
                then '; scheduled events wait for their not_before time, so set keep_days above the longest delay, '
                    'or for the follow-up of their group'
                    else '' end end;
end $$;
