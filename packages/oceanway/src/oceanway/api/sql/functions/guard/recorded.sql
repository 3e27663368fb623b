-- Purpose: charges a whole run that was stored with its usage. It fires at the commit, after the admission.
-- Locks: as run_charge; the admission holds the account already.
-- Errors: none.
create or replace function api.guard_recorded()
returns trigger
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform api.run_charge(new.run_id, new.account);
    return null;
end $$;
