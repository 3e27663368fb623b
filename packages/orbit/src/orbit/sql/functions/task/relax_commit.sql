-- Purpose: makes this transaction commit asynchronously if the session has `orbit.commit = fenced`, so that the queue
--   and stream locks are released before the WAL flush. Only a server that holds back every response until
--   `journal_fence_v1` has returned may use that setting (JRN-17, decision 0016).
-- Locks: none
-- Errors: none
create or replace function orbit.task_relax_commit()
returns void
language plpgsql
as $$
begin
    if current_setting('orbit.commit', true) = 'fenced' then
        perform set_config('synchronous_commit', 'off', true);
    end if;
end $$;
