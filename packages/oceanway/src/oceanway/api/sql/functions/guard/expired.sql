-- Purpose: puts a whole run in review that has expired before its attempt reported anything.
-- Locks: as review_open_v2; the caller holds the run.
-- Errors: none.
create or replace function api.guard_expired()
returns trigger
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform api.review_open_v2(new.run_id, 'expired', 'the program never reported the end of the call', null, true);
    return null;
end $$;
