-- Purpose: the key of the advisory lock that marks a destination's dispatcher as idle. It is a namespaced 64-bit hash;
-- a collision with another application's lock only causes an unnecessary notification.
-- Locks: none.
-- Errors: none.
create or replace function seapost.dispatcher_sleep_key(p_destination text)
returns bigint
language sql
immutable
as $$ select pg_catalog.hashtextextended('seapost.dispatcher.sleep/' || p_destination, 0) $$;
