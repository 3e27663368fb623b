-- Purpose: the query of the commit guard that inbox_begin_v1 opens. It runs only if a handler commits.
-- Locks: none.
-- Errors: 2D000, always.
create or replace function seapost.inbox_refuse_commit()
returns boolean
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    raise exception using errcode = '2D000', message = 'a handler must not commit the inbox transaction',
        hint = 'The inbox commits after it has written the receipt. Use a savepoint for a nested block.';
end $$;
