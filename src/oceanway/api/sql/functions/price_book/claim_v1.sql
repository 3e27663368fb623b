-- Purpose: stores where accounts are billed units from, unless that is stored. Of two new sources, the nested one wins.
-- Locks: the new rows in order, so a concurrent claim waits.
-- Errors: none.
-- Returns: the given sources whose unit has the other one.
create or replace function api.price_book_claim_v1(p_sources json)
returns table (account text, price_book text, unit text, is_separate boolean)
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    insert into api.unit_source
    select * from json_populate_recordset(null::api.unit_source, p_sources) order by 1, 2, 3, 4
    on conflict do nothing;
    select g.* from json_populate_recordset(null::api.unit_source, p_sources) as g
    join api.unit_source as s using (account, price_book, unit) where s.is_separate <> g.is_separate
$$;
