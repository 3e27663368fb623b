-- Purpose: makes this session the only one that runs retention in this database, until it disconnects. Returns false if
-- another session already is (F68).
-- Locks: the session's advisory lock "retention", tried only.
-- Errors: none.
create or replace function seapost.retention_lead_v1()
returns boolean
language sql
volatile
security definer
set search_path = pg_catalog, pg_temp
as $$ select pg_try_advisory_lock(hashtextextended('seapost.retention', 0)) $$;
