-- Purpose: the prefix shared by identifiers with one timestamp: kind, 48 bits of Unix milliseconds and the UUIDv7
--   version. Appending 19 hexadecimal digits of a random UUIDv4, including the variant, completes an identifier
--   (GEN-07). Statements that create many identifiers compute it once. Declared stable because extract is not
--   immutable; otherwise it could not be inlined.
-- Locks: none
-- Errors: none
create or replace function orbit.id_prefix(p_kind text, p_time timestamptz)
returns text
language sql
stable
as $$
    select p_kind || '_' || lpad(to_hex(trunc(extract(epoch from p_time) * 1000)::bigint), 12, '0') || '7'
$$;
