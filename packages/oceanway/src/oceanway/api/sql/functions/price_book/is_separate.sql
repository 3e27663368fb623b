-- Purpose: whether an account has been billed a unit of a price book by a report without tokens. It reads all calls of
--   the account, so the caller stores the answer.
-- Locks: none.
-- Errors: none.
create or replace function api.price_book_is_separate(p_account text, p_price_book text, p_unit text)
returns boolean
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select exists (
        select from api.unit_source as s
        where s.account = p_account and s.price_book = p_price_book and s.unit = p_unit and s.is_separate
    ) or exists (
        select from (
            select c.reports -> -1 from api.call as c join api.price_book as b on b.ordinal = c.price_book
            where c.account = p_account and b.name = p_price_book
            union all
            select a.reports -> -1 from api.run as a
            where a.account = p_account and a.price_book = p_price_book and a.charges is null
              and not exists (select from api.call as c where c.call_id = api.run_call_id(a.run_id))) as u (usage)
        where u.usage ? p_unit and u.usage::text !~ '_tokens("|__)')
$$;
