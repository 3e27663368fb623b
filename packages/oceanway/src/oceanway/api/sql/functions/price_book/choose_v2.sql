-- Purpose: those of the names that have a price book, the chosen one first. The first request that finds any chooses
--   the earliest in the list, and a book that is published later never replaces it. If a choice was made among
--   `p_former`, the names that an earlier plug-in sent for the same deployment, that request takes it over instead.
-- Locks: the choice, so a concurrent first request waits.
-- Errors: none; null if no name has a book.
create or replace function api.price_book_choose_v2(p_names text[], p_former text[])
returns text[]
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_found constant text[] := array(
        select n.name from unnest(p_names) with ordinality as n (name, place)
        where exists (select from api.price_book as b where b.name = n.name) order by n.place);
begin
    insert into api.price_book_choice
    select p_names, c.chosen from api.price_book_choice as c where c.names = p_former and c.chosen = any(p_names)
    on conflict do nothing;
    insert into api.price_book_choice select p_names, v_found[1] where v_found <> '{}' on conflict do nothing;
    return (select c.chosen || array_remove(v_found, c.chosen) from api.price_book_choice as c where c.names = p_names);
end $$;
