-- Purpose: the check constraint that prepares a split. It accepts every event ID, so an unfinished split refuses no
-- append (F71). While the split attaches the partition, it reduces to the upper bound, and PostgreSQL skips its scan.
-- It must stay inlinable. A reader's planner may not inline it, and so never calls retention_is_attaching.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_fits(p_event_id uuid, p_border uuid)
returns boolean
language sql
immutable
as $$ select not seapost.retention_is_attaching() or p_event_id operator(pg_catalog.<) p_border $$;
