-- Purpose: returns when all earlier commits are on disk (decision 0016). It writes a small WAL record and commits
--   at least with `synchronous_commit = on`. WAL is written in order, so this flushes all earlier commits.
-- Locks: none
-- Errors: none
create or replace function orbit.journal_fence_v1()
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if current_setting('synchronous_commit') <> 'remote_apply' then
        perform set_config('synchronous_commit', 'on', true);
    end if;
    perform pg_logical_emit_message(true, 'orbit', '');
end $$;
