-- Purpose: whether a subscriber must get events of a kind. A version that it does not declare, of a type that it
-- routes, is wanted: it waits for its route. The arrays come from stream_kinds. The function has no settings, so that
-- the planner inlines it.
-- Locks: none.
-- Errors: none.
create or replace function seapost.stream_is_wanted(p_kind text, p_names text[], p_ignored text[])
returns boolean
language sql
immutable
as $$
    select pg_catalog.split_part(pg_catalog.split_part(p_kind, ' ', 1), '@', 1) = any (p_names)
       and p_kind <> all (p_ignored)
$$;
