-- Purpose: removes the idle mark set by dispatcher_sleep_v1.
-- Locks: releases the session advisory lock on the destination.
-- Errors: none; returns false, with a server warning, if the session had no mark.
create or replace function seapost.dispatcher_wake_v1(p_destination text)
returns boolean
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$ select pg_catalog.pg_advisory_unlock(seapost.dispatcher_sleep_key(p_destination)) $$;
