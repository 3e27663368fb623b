-- Purpose: compares two digests of secrets without revealing through timing where they differ: both are hashed with a
--   fresh random prefix first (LSE-09). False if either is null.
-- Locks: none.
-- Errors: none.
create or replace function orbit.secret_equals(p_left bytea, p_right bytea)
returns boolean
language plpgsql
volatile
as $$
declare
    v_blind bytea := uuid_send(gen_random_uuid());
begin
    return coalesce(sha256(v_blind || p_left) = sha256(v_blind || p_right), false);
end $$;
