-- Purpose: the end of a message about an unknown destination: the destinations of the queues that have this name, as in
-- "; did you mean queue-default?", or else an empty text.
-- Locks: none.
-- Errors: none.
create or replace function seapost.destination_hint_v1(p_destination text)
returns text
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select coalesce('; did you mean ' || string_agg(distinct m.destination, ' or ' order by m.destination) || '?', '')
    from seapost.delivery_set_member as m where m.destination in ('queue-' || p_destination, 'tasks-' || p_destination)
$$;
