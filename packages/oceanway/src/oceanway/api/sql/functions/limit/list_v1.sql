-- Purpose: a page of an account's limits with their use in the present period; only one limit unless p_tag is null. A
--   default has a row without a value, which counts all calls with its tag, and a row for each value that has used it.
-- Locks: none.
-- Errors: none.
create or replace function api.limit_list_v1(
    p_account text, p_tag text, p_value text, p_period text, p_offset integer, p_limit integer
)
returns table (
    tag text, value text, period text, is_default boolean, time_zone text, start timestamptz, "end" timestamptz,
    currency text, amount numeric, calls bigint, spent numeric, held numeric, remaining numeric
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select l.tag, nullif(u.value, ''), l.period, l.value = '', l.time_zone, p.start_at, p.end_at, a.currency, l.amount,
        u.calls, u.spent, u.held, greatest(l.amount - u.spent - u.held, 0)
    from api.spending_limit as l
    join billing.account as a on a.billing_account_id = l.account
    cross join lateral api.limit_period(l, now()) as p
    cross join lateral (
        with used as (select * from api.limit_use(l, nullif(l.value, '')))
        select l.value, coalesce(sum(s.calls), 0)::bigint, coalesce(sum(s.spent) filter (where l.value <> ''), 0),
            coalesce(sum(s.held) filter (where l.value <> ''), 0)
        from used as s
        union all
        select * from used as s
        where l.value = '' and not exists (
            select from api.spending_limit as o
            where o.account = l.account and o.tag = l.tag and o.value = s.value and o.period = l.period)
    ) as u (value, calls, spent, held)
    where l.account = p_account
      and (p_tag is null or (l.tag = p_tag and l.value = coalesce(p_value, '') and l.period = p_period))
    order by l.tag, u.value collate "C", l.period offset p_offset limit p_limit
$$;
