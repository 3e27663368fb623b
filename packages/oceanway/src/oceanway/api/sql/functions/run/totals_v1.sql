-- Purpose: what a tenant's calls, whole runs and purged calls in [p_start, p_end) cost, by the value of the tag p_by
--   and by currency, from one snapshot. Those without the tag have the value ''. Returns the first p_limit values
--   above p_after. The filters are those of run_list_v1. A decided call counts once, and one in review is pending.
-- Locks: none.
-- Errors: OW003 a bound divides a total of purged calls.
create or replace function api.run_totals_v1(
    p_tenant text, p_account text, p_start timestamptz, p_end timestamptz, p_tags jsonb, p_by text, p_after text,
    p_limit integer
)
returns table (tag text, currency text, runs bigint, pending_runs bigint, total numeric)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_custom_plan
as $$
declare
    v_start constant timestamptz := coalesce(p_start, '-infinity');
    v_end constant timestamptz := coalesce(p_end, 'infinity');
    v_field text;
begin
    select e.field into v_field
    from (values ('start', p_start), ('end', p_end)) as e (field, bound)
    join api.usage_total as t on t.last_at >= e.bound and t.first_at < e.bound
    join api.price_book as b on b.ordinal = t.price_book
    where b.tenant = p_tenant and (p_account is null or t.account = p_account) and (p_tags is null or t.tags @> p_tags);
    if found then
        raise exception using errcode = 'OW003',
            message = v_field || ': must be midnight UTC, because only daily totals are kept of that time';
    end if;
    return query
    with chosen as not materialized (
        select c.call_id, c.tags, b.currency, c.amount,
            (c.outcome is distinct from 'expired' or not api.call_is_superseded(c.call_id))::integer as runs,
            c.outcome is null or (c.outcome = 'expired' and api.call_needs_decision(c.call_id)) as is_pending,
            c.run_due_at is null and not c.is_reduced and a.run_id is null as is_billed_by_row
        from api.call as c
        join api.price_book as b on b.ordinal = c.price_book
        left join api.run as a on a.run_id = c.call_id
        where b.tenant = p_tenant and (p_account is null or c.account = p_account)
          and c.occurred_at >= v_start and c.occurred_at < v_end
    ), part (tags, currency, runs, is_pending, total) as (
        select f.tags, f.currency, f.runs, f.is_pending, f.amount from chosen as f where f.is_billed_by_row
        union all
        select f.tags, f.currency, f.runs, f.is_pending or r.state <> 'settled', r.total
        from chosen as f cross join lateral api.call_read(f.call_id) as r where not f.is_billed_by_row
        union all
        select a.tags, r.currency,
            (a.outcome is distinct from 'expired' or not api.call_is_superseded(a.run_id))::integer,
            r.state <> 'settled', r.total
        from api.run as a cross join lateral api.run_read(a.run_id) as r
        where a.tenant = p_tenant and a.charges is null and (p_account is null or a.account = p_account)
          and a.occurred_at >= v_start and a.occurred_at < v_end
          and not exists (select from api.call as c where c.call_id = api.run_call_id(a.run_id))
        union all
        select t.tags, b.currency, t.calls - t.superseded, false, (api.call_cost(t.price_book, t.share)).amount
        from api.usage_total as t join api.price_book as b on b.ordinal = t.price_book
        where b.tenant = p_tenant and (p_account is null or t.account = p_account)
          and t.last_at >= v_start and t.last_at < v_end
    ), summed as (
        select coalesce(p.tags ->> p_by, '') collate "C" as tag, p.currency collate "C" as currency,
            sum(p.runs) as runs, count(*) filter (where p.is_pending) as pending_runs, sum(p.total) as total
        from part as p where p_tags is null or p.tags @> p_tags group by 1, 2
    ), ranked as (
        select s.*, dense_rank() over (order by s.tag) as place
        from summed as s
        where (p_after is null or s.tag > p_after) and (s.runs, s.pending_runs, s.total) <> (0, 0, 0)
    )
    select k.tag, k.currency, k.runs, k.pending_runs, k.total from ranked as k
    where k.place <= p_limit order by k.tag, k.currency;
end $$;
