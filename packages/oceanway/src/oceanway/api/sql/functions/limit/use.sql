-- Purpose: what the calls of a limit's present period have spent and hold, by the value of its tag, from one snapshot;
--   for one value unless p_value is null. Runs are read one by one, because the pipeline and operators change them.
--   `spent` is as in run_totals_v1: with debt, and without what is waived.
-- Locks: none.
-- Errors: none.
create or replace function api.limit_use(p_limit api.spending_limit, p_value text)
returns table (value text, calls bigint, spent numeric, held numeric)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_period record := api.limit_period(p_limit, now());
begin
    return query
    with part (value, calls, spent, held) as (
        select t.value, t.calls, t.spent, t.held from api.limit_total as t
        where t.limit_id = p_limit.limit_id and t.first_day = v_period.first_day and t.value = p_value
        union all
        select t.value, t.calls, t.spent, t.held from api.limit_total as t
        where t.limit_id = p_limit.limit_id and t.first_day = v_period.first_day and p_value is null
        union all
        select g.value,
            (c.call_id is null
                and (a.outcome is distinct from 'expired' or not api.call_is_superseded(a.run_id)))::integer,
            coalesce(k.total, r.settled + r.exposure_open),
            case when r.state = 'open' and k.total is null then api.limit_held(r.reserved_amount, (
                select b.ordinal from api.price_book as b
                where b.name = a.price_book and b.version = a.price_book_version), a.reports) else 0 end
        from api.run as a
        left join lateral (
            select o.call_id, o.tags from api.call as o where o.call_id = api.run_call_id(a.run_id) offset 0
        ) as c on true
        cross join lateral (values (coalesce(c.tags, a.tags) ->> p_limit.tag)) as g (value)
        cross join lateral (select * from billing.reservation as o where o.run_id = a.run_id offset 0) as r
        cross join lateral (select sum(o.amount + o.debt) as total from api.run_accepted(a.run_id) as o) as k
        where a.account = p_limit.account and a.charges is null and g.value = coalesce(p_value, g.value)
          and a.occurred_at >= v_period.start_at and a.occurred_at < v_period.end_at
        union all
        select c.tags ->> p_limit.tag, 0, 0, v.held from api.review as v
        cross join lateral (select * from api.call as o where o.call_id = v.call_id offset 0) as c
        where v.account = p_limit.account and v.run_id is null
          and c.tags ->> p_limit.tag = coalesce(p_value, c.tags ->> p_limit.tag)
          and c.occurred_at >= v_period.start_at and c.occurred_at < v_period.end_at
        union all  -- runs that are yet to be created
        select c.tags ->> p_limit.tag, 0, (select sum(o.amount + o.debt) from api.run_accepted(i.run_id) as o),
            case when c.outcome = 'failed' and i.run_id = c.call_id
                then api.limit_held(c.reserved, c.price_book, c.reports) else 0 end
        from (select * from api.call as o where o.run_due_at is not null offset 0) as c
        cross join unnest(api.call_run_ids(c.call_id)) as i (run_id)
        where c.account = p_limit.account and c.tags ->> p_limit.tag = coalesce(p_value, c.tags ->> p_limit.tag)
          and c.occurred_at >= v_period.start_at and c.occurred_at < v_period.end_at
          and not exists (select from api.run as a where a.run_id = i.run_id offset 0)
    )
    select p.value, sum(p.calls)::bigint, coalesce(sum(p.spent), 0), sum(p.held) from part as p group by p.value;
end $$;
