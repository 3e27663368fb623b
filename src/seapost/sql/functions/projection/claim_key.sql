-- Purpose: the key of a version's advisory lock "projection claim". Transactions that apply events share it; taking it
-- exclusively waits for them to finish.
-- Locks: none.
-- Errors: none.
create or replace function seapost.projection_claim_key(p_name text, p_version text)
returns bigint
language sql
immutable
set search_path = pg_catalog, pg_temp
as $$
    select hashtextextended('seapost.projection.claim/' || p_name || '@' || p_version, 0)
$$;
