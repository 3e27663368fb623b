-- Purpose: the rows of the view stream_subscriptions; read that instead. A view cannot turn off JIT compilation, which
-- takes seconds for this query.
-- Locks: none.
-- Errors: none.
create or replace function seapost.stream_states_v1()
returns setof record
language plpgsql
stable
security definer
rows 10
set search_path = pg_catalog, pg_temp
set jit = off
as $$
begin
    return query select * from seapost.stream_states;
end $$;
