-- Purpose: bootstrap_finish_v2 without accepted problems.
-- Locks: the bootstrap_cursor row, to the end of the transaction.
-- Errors: SP013 invalid argument, or not every event passed verification.
create or replace function seapost.bootstrap_finish_v1(
    p_migration_id int, p_golden_version text, p_passed bigint, p_failed bigint, p_actor text)
returns bytea
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return seapost.bootstrap_finish_v2(p_migration_id, p_golden_version, p_passed, p_failed, p_actor, '[]');
end $$;
