-- Purpose: the destinations whose chains a destination serves: its own, and those of its former names. A former name
-- has no route any more, and took one of the same event types to the same stream. If no publisher has recorded its
-- stream, the same consumer or the stream's own name identifies it.
-- Locks: none.
-- Errors: none.
create or replace function seapost.stream_chains(p_destination text)
returns text[]
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_others constant text[] := array(
        select o.destination from seapost.stream_chain as c
        join seapost.stream_chain as o on o.destination <> c.destination and coalesce(o.stream = c.stream, true)
        where c.destination = p_destination and o.head_id is not null);
begin
    if v_others = '{}' then
        return array[p_destination];
    end if;
    return p_destination || array(
        select distinct o.destination::text
        from seapost.delivery_set_version as v
        join seapost.delivery_set_member as n on n.definition_id = v.definition_id and n.destination = p_destination
        join seapost.stream_chain as c on c.destination = n.destination
        join seapost.delivery_set_member as f on f.destination = any (v_others) and f.event_type = n.event_type
        join seapost.stream_chain as o on o.destination = f.destination
        where v.status = 'active' and n.mandatory
          and (o.stream = c.stream
              or o.stream is null and (f.consumer_name = n.consumer_name or o.destination = c.stream))
          and not exists (select from seapost.delivery_set_member as a
                          where a.definition_id = v.definition_id and a.destination = o.destination and a.mandatory));
end $$;
