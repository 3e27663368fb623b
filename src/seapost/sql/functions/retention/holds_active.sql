-- Purpose: returns the legal holds that are active at a given time.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_holds_active(p_moment timestamptz)
returns setof seapost.legal_hold
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select h.* from seapost.legal_hold as h
    where h.released_at is null and (h.hold_until is null or h.hold_until > p_moment)
$$;
