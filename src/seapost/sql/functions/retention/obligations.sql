-- Purpose: a fingerprint of the legal holds, unretired projection versions and written-off archives. If it changes
-- while a purge is prepared, the purge scans its events again.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_obligations()
returns text
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select concat_ws('/', (select count(*) from seapost.legal_hold), (select count(*) from seapost.projection_support),
        (select md5(string_agg(v.projection_name || '@' || v.projection_version, ' '
            order by v.projection_name, v.projection_version))
         from seapost.projection_version as v where v.state <> 'retired'),
        (select nullif(count(a.written_off_at), 0) from seapost.archive as a))
$$;
