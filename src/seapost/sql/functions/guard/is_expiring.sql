-- Purpose: whether a retention function is deleting rows in this transaction. Its marker row has an empty
-- consumer name, which no consumer can have.
-- Locks: none.
-- Errors: none.
create or replace function seapost.guard_is_expiring()
returns boolean
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    return exists (
        select from seapost.receipt_release as r
        where r.consumer = '' and r.transaction_id = pg_current_xact_id_if_assigned());
end $$;
