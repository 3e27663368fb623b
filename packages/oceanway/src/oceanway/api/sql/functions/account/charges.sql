-- Purpose: an account's charges for usage between each two neighbours of the sorted p_bounds; `part` counts from 1.
--   They are the shares of its calls, the totals of purged calls, and for all runs except those of windows their
--   accepted charges or else the ledger's. Numbers in `lines` are decimal text. A part without usage has no row.
--   A decided call counts once, and one in review is pending.
-- Locks: none.
-- Errors: OW003 a bound divides a total of purged calls.
create or replace function api.account_charges(p_account text, p_bounds timestamptz[])
returns table (part integer, runs bigint, pending_runs bigint, cost numeric, lines jsonb)
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_column
declare
    v_start constant timestamptz := p_bounds[1];
    v_end constant timestamptz := p_bounds[cardinality(p_bounds)];
    v_bound timestamptz;
begin
    select b.bound into v_bound from unnest(p_bounds) as b (bound)
    join api.usage_total as t on t.account = p_account and t.last_at >= b.bound and t.first_at < b.bound
    order by 1;
    if found then
        raise exception using errcode = 'OW003', message = case v_bound when v_end then 'end' else 'start' end
            || ': must be midnight UTC, because only daily totals are kept of that time';
    end if;
    return query
    with charge as (
        select width_bucket(coalesce(a.occurred_at, r.admitted_at), p_bounds) as part, r.run_id, c.*,
            not exists (select from api.call as k where k.call_id = api.run_call_id(a.run_id))
                and (a.outcome is distinct from 'expired' or not api.call_is_superseded(a.run_id)) as is_counted,
            exists (select from api.run_accepted(r.run_id)) as is_accepted,
            r.state = 'open' or (a.outcome = 'succeeded' and c.quantity <> c.reported) as is_pending
        from billing.reservation as r
        left join api.run as a using (run_id)
        left join lateral (select * from api.run_charges(r.billing_reservation_id, a.reports) offset 0) as c on true
        where r.billing_account_id = p_account and a.charges is null
          and coalesce(a.occurred_at, r.admitted_at) >= v_start and coalesce(a.occurred_at, r.admitted_at) < v_end
    ), shared as (
        select width_bucket(c.occurred_at, p_bounds) as part, c.price_book, c.share,
            (c.outcome is distinct from 'expired' or not api.call_is_superseded(c.call_id))::integer as calls,
            case when c.outcome is null or c.run_due_at is not null
                or (c.outcome = 'expired' and api.call_needs_decision(c.call_id))
                or (c.is_reduced and api.window_is_pending(c.window_id)) then c.call_id end as pending_id
        from api.call as c where c.account = p_account and c.occurred_at >= v_start and c.occurred_at < v_end
        union all
        select width_bucket(t.last_at, p_bounds), t.price_book, t.share, t.calls - t.superseded, null
        from api.usage_total as t where t.account = p_account and t.last_at >= v_start and t.last_at < v_end
    ), item as (
        select c.part, c.price_book, c.price_book_version, c.unit, c.unit_price, c.quantity, c.amount, c.debt, c.waived
        from charge as c where c.unit is not null and not c.is_accepted
        union all
        select width_bucket(a.occurred_at, p_bounds), a.price_book, a.price_book_version, k.*
        from api.account_accepted(p_account) as a cross join lateral api.run_accepted(a.run_id) as k
        where a.occurred_at >= v_start and a.occurred_at < v_end
        union all
        select s.part, b.name, b.version, s.unit, (b.prices ->> s.unit)::numeric, s.quantity,
            s.quantity * (b.prices ->> s.unit)::numeric, 0, 0
        from (
            select h.part, h.price_book, u.key collate "C" as unit, sum(u.value::numeric) as quantity
            from shared as h cross join jsonb_each_text(h.share) as u group by 1, 2, 3) as s
        join api.price_book as b on b.ordinal = s.price_book
    ), line as (
        select p.part, p.price_book, p.price_book_version, p.unit, p.unit_price::text,
            case when count(p.quantity) = count(*) then sum(p.quantity)::text end as quantity,
            sum(p.amount)::text as amount, sum(p.debt)::text as debt, sum(p.waived)::text as waived
        from item as p group by p.part, p.price_book, p.price_book_version, p.unit, p.unit_price
    ), listed as (
        select l.part, sum(l.amount::numeric + l.debt::numeric) as cost,
            jsonb_agg(to_jsonb(l) - 'part' order by l.price_book, l.price_book_version, l.unit) as lines
        from line as l where l.quantity is null or l.quantity::numeric > 0 group by l.part
    ), counted as (
        select n.part, sum(n.runs)::bigint as runs, count(distinct n.pending_id) as pending_runs
        from (
            select c.part, bool_or(c.is_counted)::integer,
                case when bool_or(c.is_pending) then api.run_call_id(c.run_id) end
            from charge as c group by c.part, c.run_id
            union all
            select h.part, sum(h.calls), h.pending_id from shared as h group by h.part, h.pending_id
        ) as n (part, runs, pending_id)
        group by n.part
    )
    select n.part, n.runs, n.pending_runs, coalesce(l.cost, 0), coalesce(l.lines, '[]')
    from counted as n left join listed as l using (part);
end $$;
