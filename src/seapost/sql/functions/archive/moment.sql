-- Purpose: formats a timestamp as the contracts do: UTC with microseconds. It is one schema-qualified expression
-- without SET clauses, so that the planner inlines it.
-- Locks: none.
-- Errors: none.
create or replace function seapost.archive_moment(p_moment timestamptz)
returns text
language sql
stable
as $$
    select pg_catalog.to_char(pg_catalog.timezone('UTC', p_moment), 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')
$$;
