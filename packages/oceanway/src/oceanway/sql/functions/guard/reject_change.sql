-- Purpose: rejects UPDATE, DELETE and TRUNCATE on immutable tables (CASE-10, AMB-39), except the deletions of
--   `retention_purge_v1`. The setting is no privilege check: only the owner role can delete rows at all.
-- Locks: none.
-- Errors: 23001.
create or replace function THIS_SCHEMA.guard_reject_change()
returns trigger
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    if tg_op = 'DELETE' and current_setting('oceanway.purging', true) = tg_relid::text then
        return old;
    end if;
    raise exception using errcode = '23001', message = format('THIS_SCHEMA: rows of %s are immutable', tg_table_name);
end $$;
