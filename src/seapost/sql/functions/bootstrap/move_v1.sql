-- Purpose: saves the position at which an import resumes; null is the start. This is only a hint, because each imported
-- row is recorded separately.
-- Locks: the bootstrap_cursor row.
-- Errors: SP013 invalid argument.
create or replace function seapost.bootstrap_move_v1(p_migration_id int, p_legacy_key text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    update seapost.bootstrap_cursor as c set legacy_key = p_legacy_key, moved_at = seapost.clock_now()
    where c.migration_id = p_migration_id;
    if not found then
        raise exception using errcode = 'SP013', message = 'p_migration_id must identify a bootstrap';
    end if;
end $$;
