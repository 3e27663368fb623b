-- Purpose: as price_book_choose_v1, but a first request takes over the choice that was made among `p_former`, the
--   names that an earlier plug-in sent for the same deployment.
-- Locks: the choice, so a concurrent first request waits.
-- Errors: none; null if no name has a book.
create or replace function api.price_book_choose_v2(p_names text[], p_former text[])
returns text[]
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    insert into api.price_book_choice
    select p_names, c.chosen from api.price_book_choice as c where c.names = p_former and c.chosen = any(p_names)
    on conflict do nothing;
    return api.price_book_choose_v1(p_names);
end $$;
