-- Purpose: a page of the undecided reviews that match every filter that is not null: first those that were served, then
--   the unanswered ones, each oldest first. `total` and `served` count all pages.
-- Locks: none.
-- Errors: none.
create or replace function api.review_select_v1(
    p_offset integer, p_limit integer, p_tenant text default null, p_cause text default null,
    p_account text default null, p_start timestamptz default null, p_end timestamptz default null
)
returns table (
    id text, tenant text, account text, price_book text, held numeric, currency text, cause text, detail text,
    usage text, occurred_at timestamptz, total bigint, served bigint
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select v.id, v.tenant, v.account, v.price_book, v.held, v.currency, v.cause, v.detail, v.usage, v.occurred_at,
        count(*) over (), count(*) filter (where v.cause <> 'unanswered') over ()
    from api.review_list_v1(null, 0, null) as v
    where (v.tenant = p_tenant and v.cause = p_cause and v.account = p_account
        and v.occurred_at >= p_start and v.occurred_at < p_end) is not false
    order by v.cause = 'unanswered', v.occurred_at, v.id offset p_offset limit p_limit
$$;
