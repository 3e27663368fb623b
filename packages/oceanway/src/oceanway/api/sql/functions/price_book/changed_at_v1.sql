-- Purpose: when a version without a date last changed a price of the book while it was in use, or null.
-- Locks: none.
-- Errors: none.
create or replace function api.price_book_changed_at_v1(p_name text)
returns timestamptz
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select c.published_at from api.price_change as c where c.name = p_name
$$;
