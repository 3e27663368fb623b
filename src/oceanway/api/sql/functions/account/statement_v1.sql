-- Purpose: the columns of account_statement_v2 that servers of the previous release read.
-- Locks: none.
-- Errors: as account_charges. No row for an unknown account.
create or replace function api.account_statement_v1(p_account text, p_start timestamptz, p_end timestamptz)
returns table (currency text, runs bigint, pending_runs bigint, top_ups numeric, lines jsonb)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select s ->> 'currency', (s ->> 'runs')::bigint, (s ->> 'pending_runs')::bigint,
        coalesce((s #>> '{funds_after,top_up}')::numeric, 0) - coalesce((s #>> '{funds_before,top_up}')::numeric, 0),
        s -> 'lines'
    from api.account_statement_v2(p_account, p_start, p_end) as s where s is not null
$$;
