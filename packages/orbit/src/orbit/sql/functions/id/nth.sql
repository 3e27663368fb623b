-- Purpose: the identifier with a number from 0 to 65535 in a series from orbit.id_prefix (GEN-07). One expression, so
--   that callers inline it.
-- Locks: none
-- Errors: none
create or replace function orbit.id_nth(p_prefix text, p_number bigint)
returns text
language sql
immutable
as $$ select p_prefix || lpad(to_hex(p_number), 4, '0') $$;
