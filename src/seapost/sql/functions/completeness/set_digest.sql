-- Purpose: an order-independent digest of a set, from its count and two sums of member hashes modulo 2^64. It detects
-- missing, duplicated and altered members, but not deliberate collisions.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_set_digest(p_count numeric, p_sum_a numeric, p_sum_b numeric)
returns text
language sql
immutable
parallel safe
set search_path = pg_catalog, pg_temp
as $$
    select encode(sha256(convert_to(format('["seapost-set-1",%s,%s,%s]', coalesce(p_count, 0),
        mod(mod(coalesce(p_sum_a, 0), 18446744073709551616) + 18446744073709551616, 18446744073709551616),
        mod(mod(coalesce(p_sum_b, 0), 18446744073709551616) + 18446744073709551616, 18446744073709551616)
    ), 'UTF8')), 'hex')
$$;
