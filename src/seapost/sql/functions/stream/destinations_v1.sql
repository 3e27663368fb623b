-- Purpose: the destinations with an active route that publish to a stream. `p_configured` are those that the caller's
-- settings give it; they count unless a publisher has recorded another stream.
-- Locks: none.
-- Errors: none.
create or replace function seapost.stream_destinations_v1(p_stream text, p_configured text[])
returns text[]
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select array(
        select c.destination from seapost.stream_chain as c
        where coalesce(c.stream = p_stream, c.destination = any (p_configured))
          and c.destination in (select unnest(k.destinations) from seapost.stream_kinds as k)
        order by 1)
$$;
