-- Purpose: a page of the undecided reviews, oldest first: only that of p_call unless it is null.
-- Locks: none.
-- Errors: none.
create or replace function api.review_list_v1(p_call text, p_offset integer, p_limit integer)
returns table (
    id text, tenant text, account text, price_book text, held numeric, currency text, cause text, detail text,
    usage text, occurred_at timestamptz, total bigint
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select v.call_id, b.tenant, v.account, b.name, v.held, b.currency, v.cause, v.detail, v.usage, c.occurred_at,
        count(*) over ()
    from (  -- in two parts, so that one call is found by its key
        select * from api.review where call_id = p_call union all select * from api.review where p_call is null) as v
    join api.call as c using (call_id) join api.price_book as b on b.ordinal = c.price_book
    where v.run_id is null
    order by c.occurred_at, v.call_id offset p_offset limit p_limit
$$;
