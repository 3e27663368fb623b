-- Purpose: previews a purge of the next events below `p_border`, without writing. Returns a count and sample IDs for
-- each reason to retain events. The row with an empty reason has the number scanned and the last ID (F70).
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.retention_look_v1(p_source_kind text, p_border uuid, p_after uuid, p_limit int)
returns table (reason text, event_count bigint, event_ids uuid[])
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_column
declare
    v_page record;
begin
    perform seapost.retention_tables(p_source_kind);
    if p_border is null or p_after is null or p_limit is null or p_limit not between 1 and 1000000 then
        raise exception using errcode = 'SP013',
            message = 'p_border and p_after must not be null, and p_limit must be 1 to 1000000';
    end if;
    select * into v_page from seapost.retention_page_end(p_source_kind, p_after, p_border, p_limit);
    return query select '', v_page.event_count, array_remove(array[v_page.last_event_id], null);
    return query
    select s.reason, count(*), (array_agg(s.event_id order by s.event_id))[1:100]
    from seapost.retention_stays(p_source_kind, p_after, v_page.last_event_id,
        (select seapost.clock_now() - make_interval(days => t.keep_days) from seapost.retention_setting as t)) as s
    group by s.reason;
end $$;
