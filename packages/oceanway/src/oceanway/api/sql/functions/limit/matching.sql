-- Purpose: an account's limits that count a call with these tags. Has no SET clause, so that the planner can inline it.
-- Locks: none.
-- Errors: none.
create or replace function api.limit_matching(p_account text, p_tags jsonb)
returns setof api.spending_limit
language sql
stable
as $$
    select l.* from pg_catalog.jsonb_each_text(p_tags) as t
    cross join lateral (
        select * from api.spending_limit as k
        where k.account = p_account and k.tag = t.key and k.value in (t.value, '') offset 0) as l
$$;
