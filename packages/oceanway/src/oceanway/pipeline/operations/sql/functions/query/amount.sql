-- Purpose: formats an amount or quantity canonically, without trailing zeros.
-- Locks: none.
-- Errors: none.
create or replace function operations.query_amount(p_amount numeric)
returns text
language sql
immutable
as $$ select pg_catalog.trim_scale(p_amount)::text $$;
