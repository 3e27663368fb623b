-- Purpose: waits for running batches of these projection versions, and blocks new ones until commit.
-- Locks: the advisory locks "projection claim" of the versions, exclusive, in the order of their keys.
-- Errors: none.
create or replace function seapost.projection_drain(p_name text, p_versions text[])
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    perform pg_advisory_xact_lock(k.key)
    from (select seapost.projection_claim_key(p_name, v) as key from unnest(p_versions) as v order by key) as k;
end $$;
