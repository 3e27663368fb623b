-- Purpose: marks a version as imported. Idempotent.
-- Locks: none; the caller has published the version.
-- Errors: none.
create or replace function api.price_book_mark_v1(p_name text, p_version text)
returns void
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    insert into api.price_book_import values (p_name, p_version) on conflict do nothing
$$;
