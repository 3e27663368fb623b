-- Purpose: the key of the advisory lock "destination". Claims, acknowledgements and retries share it; pausing and
-- changing `ordered` take it exclusively.
-- Locks: none.
-- Errors: none.
create or replace function seapost.destination_lock_key(p_destination text)
returns bigint
language sql
immutable
as $$ select pg_catalog.hashtextextended('seapost.destination/' operator(pg_catalog.||) p_destination, 0) $$;
