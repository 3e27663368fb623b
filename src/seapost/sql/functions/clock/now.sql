-- Purpose: the clock for all leases and due times. Only test databases replace it.
-- Locks: none.
-- Errors: none.
create or replace function seapost.clock_now()
returns timestamptz
language sql
volatile
as $$ select pg_catalog.clock_timestamp() $$;
