-- Purpose: calls and whole runs with their bills, each once. `window_run` is the run ID of a closed call's window.
-- Locks: none.
-- Errors: none; unknown and purged runs are left out.
create or replace function api.run_read_v2(p_runs text[])
returns table (
    id text, account text, price_book text, price_book_version text, units text[], currency text, state text,
    outcome text, usage jsonb, reserved numeric, total numeric, lines jsonb, occurred_at timestamptz,
    expires_at timestamptz, error text, window_run text, tags jsonb
)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_run text;
begin
    for v_run in select distinct unnest(p_runs) loop
        return query select * from api.call_read(v_run);
        if not found then
            return query
            select r.*, null::text, a.tags from api.run_read(v_run) as r join api.run as a on a.run_id = v_run;
        end if;
    end loop;
end $$;
