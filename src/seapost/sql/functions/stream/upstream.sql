-- Purpose: the problems of the subscriptions whose events a destination relays to `p_stream`. Each is the path of
-- streams from the one with the problem to this database. No path has a stream twice, so relays in a circle recover.
-- A subscription that has taken nothing yet may feed any destination.
-- Locks: none.
-- Errors: none.
create or replace function seapost.stream_upstream(p_destination text, p_stream text)
returns jsonb
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set jit = off
as $$
declare
    v_streams constant text[] := array(
        select s.stream from seapost.stream_filters as s
        where s.stream <> p_stream and exists (
            select from seapost.stream_kinds as k
            where p_destination = any (k.destinations) and coalesce(p_destination = any (s.destinations), true)
              and coalesce(k.name = any (s.event_types),
                  k.kind in (select t.kind from seapost.stream_taken as t where t.stream = s.stream
                             union all select t.kind from seapost.stream_skip as t where t.stream = s.stream)
                  or not exists (select from seapost.stream_taken as t where t.stream = s.stream)
                  or exists (select from seapost.stream_event as e where e.stream = s.stream and e.kind = k.kind))));
begin
    if v_streams = '{}' then
        return '[]';
    end if;
    return to_jsonb(array(
        select jsonb_build_array(s.stream) from seapost.stream_subscriptions as s
        where s.stream = any (v_streams) and s.exact_state not in ('ok', 'paused', 'upstream')
          and (s.exact_state not in ('missed', 'unserved') or exists (
              select from seapost.stream_missed as m
              where m.stream = s.stream and m.destination = p_destination and not m.is_replayed))
        union
        select u.path || to_jsonb(c.stream)
        from seapost.stream_source as c cross join jsonb_array_elements(c.upstream) as u (path)
        where c.stream = any (v_streams) and c.heard_at is not null and not u.path ?| array[c.stream, p_stream]
        order by 1 limit 20));
end $$;
