-- Purpose: whether a call was served and is in review, so that its cost is not known yet. An unanswered call is
--   listed too, but needs no decision.
-- Locks: none.
-- Errors: none.
create or replace function api.call_needs_decision(p_call text)
returns boolean
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    return exists (
        select from api.review as v where v.call_id = p_call and v.run_id is null and v.cause <> 'unanswered');
end $$;
