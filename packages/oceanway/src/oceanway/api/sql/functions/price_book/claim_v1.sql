-- Purpose: stores where accounts are billed units from, unless that is stored. Of two new sources, the nested one wins.
--   A unit that follows `langchain:` is guarded only against LangChain's messages. There the separate reports win, also
--   those from before the first claim.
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
    select g.account, g.price_book, g.unit, case when g.is_separate or g.unit not like 'langchain:%' then g.is_separate
        else api.price_book_is_separate(g.account, g.price_book, split_part(g.unit, ':', 2)) end
    from json_populate_recordset(null::api.unit_source, p_sources) as g
    where not exists (
        select from api.unit_source as s where (s.account, s.price_book, s.unit) = (g.account, g.price_book, g.unit))
    order by 1, 2, 3, g.is_separate <> (g.unit like 'langchain:%')
    on conflict do nothing;
    select g.* from json_populate_recordset(null::api.unit_source, p_sources) as g
    join api.unit_source as s using (account, price_book, unit) where s.is_separate <> g.is_separate
$$;
