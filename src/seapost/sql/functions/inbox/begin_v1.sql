-- Purpose: starts a handler transaction. Locks the events and returns the receipts of those applied before, as
-- inbox_meet_v1 does, then blocks COMMIT until inbox_finish_v1 has run. The block is a holdable cursor: PostgreSQL
-- evaluates its query at COMMIT, and that query raises. Unlike a deferred trigger it writes no WAL and ignores SET
-- CONSTRAINTS. p_lock_timeout, unless null, replaces lock_timeout for this transaction.
-- Locks: those of inbox_meet_v1.
-- Errors: SP013 invalid argument.
create or replace function seapost.inbox_begin_v1(
    p_consumer text, p_event_ids uuid[], p_event_digests bytea[], p_lock_timeout text
)
returns table (
    event_id uuid, result text, receipt_ref text, receipt_candidate bytea, committed_at timestamptz, event_digest bytea
)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if p_lock_timeout is not null then
        perform set_config('lock_timeout', p_lock_timeout, true);
    end if;
    return query select * from seapost.inbox_meet_v1(p_consumer, p_event_ids, p_event_digests);
    execute 'declare seapost_commit_guard no scroll cursor with hold for select seapost.inbox_refuse_commit()';
end $$;
