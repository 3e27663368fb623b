-- Purpose: completeness_prove_v2 without other producers: the proof covers this database only.
-- Locks: none.
-- Errors: those of completeness_prove_v2.
create or replace function seapost.completeness_prove_v1(
    p_name text, p_version text, p_semantic jsonb, p_rehash boolean
)
returns bytea
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    select seapost.completeness_prove_v2(p_name, p_version, p_semantic, p_rehash, '[]')
$$;
