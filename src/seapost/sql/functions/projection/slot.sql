-- Purpose: assigns an aggregate, and so all its events, to one of `p_slots` rebuild workers.
-- Locks: none.
-- Errors: none.
create or replace function seapost.projection_slot(p_kind text, p_id text, p_slots int)
returns int
language sql
immutable
as $$
    select ((hashtextextended(p_kind || '/' || p_id, 0) % p_slots + p_slots) % p_slots)::int
$$;
