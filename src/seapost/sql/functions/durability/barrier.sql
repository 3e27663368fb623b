-- Purpose: makes the calling transaction's COMMIT wait, as synchronous_commit specifies, for the local flush and for
--   synchronous standbys. A transaction that writes no WAL waits for neither, yet it can read rows that no standby has:
--   those of a commit whose wait was cancelled or ended by a restart. WAL is replicated in order, so this commit covers
--   every row the transaction has read. Call it before answering a replay from stored rows.
-- Locks: none.
-- Errors: none.
create or replace function seapost.durability_barrier()
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    if current_setting('client_min_messages') = 'error' then  -- a cancelled wait is reported only by a WARNING
        perform set_config('client_min_messages', 'warning', true);
    end if;
    perform pg_logical_emit_message(true, 'seapost', '');
end $$;
