-- Purpose: starts a series of identifiers (GEN-07): kind, 48 bits of Unix milliseconds, the UUIDv7 version, and 15
--   hexadecimal digits of a random UUIDv4, including the variant. orbit.id_nth completes each identifier, so a
--   statement that creates many reads the clock and the random source once.
-- Locks: none
-- Errors: none
create or replace function orbit.id_prefix(p_kind text, p_time timestamptz)
returns text
language sql
volatile
as $$
    select p_kind || '_' || lpad(to_hex(trunc(extract(epoch from p_time) * 1000)::bigint), 12, '0') || '7'
        || substr(replace(gen_random_uuid()::text, '-', ''), 14, 15)
$$;
