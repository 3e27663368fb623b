-- Purpose: whether a record has billed or waived an expired call or whole run. The record's run then counts in its
--   place, so that every total has the call once. A decided review also shows it, after the record's ID has expired.
-- Locks: none.
-- Errors: none.
create or replace function api.call_is_superseded(p_call text)
returns boolean
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    return exists (select from api.record as r where r.record_id = p_call || '/expired')
        or exists (select from api.review as v where v.call_id = p_call and v.run_id is not null);
end $$;
