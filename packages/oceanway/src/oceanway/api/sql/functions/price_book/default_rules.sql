-- Purpose: the reading rules of a version that names none: those of the book's last version. A new book has the oldest
--   rules among the tenant's books, because the program that bills those may bill this one too.
-- Locks: none.
-- Errors: none.
create or replace function api.price_book_default_rules(p_tenant text, p_name text)
returns integer
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select coalesce(
        (select b.rules from api.price_book as b where b.name = p_name order by b.ordinal desc limit 1),
        (select b.rules from api.price_book as b
         where b.tenant = p_tenant and b.rules < 3
           and not exists (select from api.price_book as n where n.name = b.name and n.ordinal > b.ordinal)
         order by b.rules limit 1),
        3)
$$;
