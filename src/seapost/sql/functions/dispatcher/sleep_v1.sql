-- Purpose: marks this session as an idle dispatcher of the destination, so that appends send NOTIFY. The mark ends with
-- the session. If it returns false, no mark was set: claim again instead of waiting.
-- Locks: a session advisory lock on the destination, tried once.
-- Errors: none.
create or replace function seapost.dispatcher_sleep_v1(p_destination text)
returns boolean
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$ select pg_catalog.pg_try_advisory_lock(seapost.dispatcher_sleep_key(p_destination)) $$;
