-- Purpose: whether retention_extend_v1 is attaching a large partition in this transaction. It is declared IMMUTABLE
-- so that ATTACH PARTITION evaluates it in retention_fits. No index or stored value may depend on it.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_is_attaching()
returns boolean
language plpgsql
immutable
set search_path = pg_catalog, pg_temp
as $$
begin
    return current_setting('seapost.attaching', true) is not distinct from 'on';
end $$;
