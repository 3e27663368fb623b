-- Purpose: returns the last ID in a page of at most `p_limit` of a source's events below a bound, or null if no page
-- follows.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_page_end(
    p_source_kind text, p_after uuid, p_border uuid, p_limit int, out last_event_id uuid, out event_count bigint
)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
begin
    if p_source_kind = 'event' then
        select max(p.event_id::text collate "C")::uuid, count(*) into last_event_id, event_count
        from (select e.event_id from seapost.event as e where e.event_id > p_after and e.event_id < p_border
              order by e.event_id limit p_limit) as p;
    else
        select max(p.event_id::text collate "C")::uuid, count(*) into last_event_id, event_count
        from (select e.event_id from seapost.accepted_event as e where e.event_id > p_after and e.event_id < p_border
              order by e.event_id limit p_limit) as p;
    end if;
end $$;
