-- Purpose: the names of a destination's producer: `p_producer`, or else the applications that route to it.
-- Locks: none.
-- Errors: none.
create or replace function seapost.stream_names(p_destination text, p_producer text)
returns text[]
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select case when p_producer is not null then array[p_producer] else array(
        select distinct d.application
        from seapost.route_declaration as d  -- as text, because jsonb cannot hold every schema
        cross join regexp_matches(d.declaration, '"destinations": [[]([^]]*)', 'g') as m (parts)
        where strpos(m.parts[1], to_json(p_destination)::text) > 0 order by 1) end
$$;
