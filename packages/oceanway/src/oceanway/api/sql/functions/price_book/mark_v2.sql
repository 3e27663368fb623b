-- Purpose: marks a version as imported, and stores its markup if that is given. Idempotent.
-- Locks: the mark; the caller has published the version.
-- Errors: none.
create or replace function api.price_book_mark_v2(p_name text, p_version text, p_markup numeric)
returns void
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    insert into api.price_book_import values (p_name, p_version, p_markup)
    on conflict (name, version) do update set markup = excluded.markup where excluded.markup is not null
$$;
