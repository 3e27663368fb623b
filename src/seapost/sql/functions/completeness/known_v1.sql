-- Purpose: in a producer's database, returns those of these events that it has or has an index of (`is_own`), and those
-- beyond its horizon, of which it cannot tell. It disowns a cancelled event, which no consumer should have.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.completeness_known_v1(p_event_ids uuid[])
returns table (event_id uuid, is_own boolean)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
#variable_conflict use_column
declare
    v_horizon constant uuid := (select h.event_id from seapost.outbox_horizon as h);
begin
    if (cardinality(p_event_ids) <= 10000) is not true then
        raise exception using errcode = 'SP013', message = 'p_event_ids must have at most 10000 items';
    end if;
    return query
    select s.event_id, s.is_own from (
        select u.event_id, exists (select from seapost.event as e where e.event_id = u.event_id offset 0) or exists (
            select from seapost.archived_event as t
            join seapost.archive as r on r.archive_id = t.archive_id and r.source_kind = 'event'
            where t.event_id = u.event_id offset 0) as is_own
        from unnest(p_event_ids) as u (event_id) offset 0) as s
    where (s.is_own or s.event_id <= v_horizon)
      and not exists (select from seapost.cancelled_events as c where c.event_id = s.event_id offset 0);
end $$;
