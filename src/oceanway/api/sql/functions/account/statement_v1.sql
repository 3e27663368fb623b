-- Purpose: an account's charges for usage in [p_start, p_end), from one snapshot: the shares of its calls, the totals
--   of purged calls, and the ledger's amounts for all runs except those of windows. Numbers are decimal text.
-- Locks: none.
-- Errors: OW003 a bound divides a total of purged calls. No row for an unknown account.
create or replace function api.account_statement_v1(p_account text, p_start timestamptz, p_end timestamptz)
returns table (currency text, runs bigint, pending_runs bigint, top_ups numeric, lines jsonb)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_start constant timestamptz := coalesce(p_start, '-infinity');
    v_end constant timestamptz := coalesce(p_end, 'infinity');
    v_field text;
begin
    select b.field into v_field
    from (values ('start', v_start), ('end', v_end)) as b (field, bound)
    join api.usage_total as t on t.account = p_account and t.last_at >= b.bound and t.first_at < b.bound;
    if found then
        raise exception using errcode = 'OW003',
            message = v_field || ': must be midnight UTC, because only daily totals are kept of that time';
    end if;
    return query
    with charge as (
        select r.run_id, c.*, exists (select from api.call as k where k.call_id = a.run_id) as is_of_call,
            r.state = 'open' or (a.outcome = 'succeeded' and c.quantity <> c.reported) as is_pending
        from billing.reservation as r
        left join api.run as a using (run_id)
        left join lateral (select * from api.run_charges(r.billing_reservation_id, a.reports) offset 0) as c on true
        where r.billing_account_id = p_account and a.charges is null
          and coalesce(a.occurred_at, r.admitted_at) >= v_start and coalesce(a.occurred_at, r.admitted_at) < v_end
    ), shared as (
        select c.price_book, c.share, 1 as calls, case when c.outcome is null or c.run_due_at is not null
            or (c.is_reduced and api.window_is_pending(c.window_id)) then c.call_id end as pending_id
        from api.call as c where c.account = p_account and c.occurred_at >= v_start and c.occurred_at < v_end
        union all
        select t.price_book, t.share, t.calls, null
        from api.usage_total as t where t.account = p_account and t.last_at >= v_start and t.last_at < v_end
    ), part as (
        select c.price_book, c.price_book_version, c.unit, c.unit_price, c.quantity, c.amount, c.debt, c.waived
        from charge as c where c.unit is not null
        union all
        select b.name, b.version, s.unit, (b.prices ->> s.unit)::numeric, s.quantity,
            s.quantity * (b.prices ->> s.unit)::numeric, 0, 0
        from (
            select h.price_book, u.key collate "C" as unit, sum(u.value::numeric) as quantity
            from shared as h cross join jsonb_each_text(h.share) as u group by 1, 2) as s
        join api.price_book as b on b.ordinal = s.price_book
    ), line as (
        select p.price_book, p.price_book_version, p.unit, p.unit_price::text,
            case when count(p.quantity) = count(*) then sum(p.quantity)::text end as quantity,
            sum(p.amount)::text as amount, sum(p.debt)::text as debt, sum(p.waived)::text as waived
        from part as p group by p.price_book, p.price_book_version, p.unit, p.unit_price
    )
    select a.currency,
        (select count(distinct c.run_id) from charge as c where not c.is_of_call)
            + (select coalesce(sum(h.calls), 0) from shared as h),
        (select count(*) from (
            select c.run_id from charge as c where c.is_pending
            union select h.pending_id from shared as h where h.pending_id is not null) as p),
        (select coalesce(sum(d.amount), 0) from billing.deposit as d
         where d.billing_account_id = p_account and d.booked_at >= v_start and d.booked_at < v_end),
        (select coalesce(jsonb_agg(l order by l.price_book, l.price_book_version, l.unit), '[]')
         from line as l where l.quantity is null or l.quantity::numeric > 0)
    from billing.account as a where a.billing_account_id = p_account;
end $$;
