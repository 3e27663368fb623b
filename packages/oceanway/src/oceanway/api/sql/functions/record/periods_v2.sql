-- Purpose: what the given rows' accounts have used of their price books in their periods, by import. `row` is the
--   position of a period's first row, from 0. `repeats` and `repeated` are the number and cost of the records that have
--   a given ID. An import `is_daily` if its records are at UTC midnight of several days. `import_start` and
--   `import_end` are the times of its first and last record. Purged runs are left out. A sum that began earlier counts
--   whole. An import `has_other_keys` if it shares none with p_keys under some heading that both have.
-- Locks: none.
-- Errors: none.
create or replace function api.record_periods_v2(p_tenant text, p_rows json, p_keys jsonb)
returns table (
    "row" bigint, import_id text, is_daily boolean, latest timestamptz, amount numeric, repeats numeric,
    repeated numeric, import_start timestamptz, import_end timestamptz, has_other_keys boolean
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
    with given as (
        select * from rows from (json_to_recordset(p_rows) as (
            id text, account text, price_book text, start timestamptz, "end" timestamptz)) with ordinality
    ), periods as (
        select min(g.ordinality) - 1 as place, g.account, g.price_book, g.start, g."end"
        from given as g group by 2, 3, 4, 5
    ), sums as materialized (
        select r.run_id, min(r.occurred_at) as occurred_at, max(r.ends_at) as ends_at
        from api.record as r
        where r.import = any (array(
                select i.ordinal from api.import as i where i.tenant = p_tenant and i.keys is not null))
          and r.ends_at > (select min(g.start) from given as g)
          and r.occurred_at < (select max(g.start) from given as g)
        group by 1
    ), runs as (
        select p.place, s.run_id, s.occurred_at,
            (api.call_cost(b.ordinal, coalesce(c.reports, a.reports) -> -1)).amount
        from sums as s
        left join lateral (select * from api.call as c where c.call_id = s.run_id offset 0) as c on true
        left join lateral (select * from api.run as a where a.run_id = s.run_id and c.call_id is null offset 0) as a
            on true
        join api.price_book as b on b.ordinal = coalesce(c.price_book, (
            select v.ordinal from api.price_book as v where v.name = a.price_book and v.version = a.price_book_version))
        join periods as p on p.account = coalesce(c.account, a.account) and p.price_book = b.name
            and s.occurred_at < p.start and p.start < s.ends_at
        union all
        select p.place, u.*
        from periods as p
        cross join lateral (
            select c.call_id as run_id, c.occurred_at, case when c.share = c.reports -> -1 then c.amount
                else (api.call_cost(b.ordinal, c.reports -> -1)).amount end as amount
            from api.call as c join api.price_book as b on b.ordinal = c.price_book
            where c.account = p.account and c.occurred_at >= p.start and c.occurred_at < p."end"
              and b.name = p.price_book and c.outcome = 'succeeded'
            union all
            select a.run_id, a.occurred_at, (api.call_cost(b.ordinal, a.reports -> -1)).amount
            from api.run as a join api.price_book as b on b.name = a.price_book and b.version = a.price_book_version
            where a.account = p.account and a.occurred_at >= p.start and a.occurred_at < p."end" and a.charges is null
              and b.name = p.price_book and a.outcome = 'succeeded'
              and not exists (select from api.call as c where c.call_id = api.run_call_id(a.run_id))
            offset 0) as u
    ), sourced as (  -- records have no index by run, so one sort replaces a join that could scan them for each run
        select u.place, u.occurred_at, u.amount, max(u.import) over run as import,
            count(u.repeated) over run as repeats, sum(u.repeated) over run as repeated
        from (
            select u.*, null::integer as import, null::numeric as repeated from runs as u
            union all
            select null, r.run_id, null, null, null, r.amount
            from api.record as r where r.record_id = any (array(select g.id from given as g))
            union all
            select distinct null::bigint, r.run_id, null::timestamptz, null::numeric, r.import, null::numeric
            from api.record as r
            where r.import = any (array(select i.ordinal from api.import as i where i.tenant = p_tenant))
              and (coalesce(r.ends_at, r.occurred_at) >= (select min(g.start) from given as g)
                  and r.occurred_at < (select max(g."end") from given as g)) is not false
              and exists (select from runs)) as u
        window run as (partition by u.run_id)
    ), imports as materialized (
        select i.ordinal, i.import_id, t.*, exists (
            select from jsonb_each(p_keys) as k where i.keys ? k.key and not exists (
                select jsonb_array_elements(k.value) intersect select jsonb_array_elements(i.keys -> k.key))
        ) as has_other_keys
        from api.import as i
        cross join lateral (
            select min(r.occurred_at) as earliest, max(r.occurred_at) as latest,
                bool_and((r.occurred_at at time zone 'UTC')::time = '0:00') as is_midnight
            from api.record as r where r.import = i.ordinal) as t
        where i.ordinal = any (array(select distinct s.import from sourced as s where s.place >= 0))
    )
    select s.place, i.import_id, (i.is_midnight and i.earliest < i.latest) is true, max(s.occurred_at), sum(s.amount),
        sum(s.repeats), coalesce(sum(s.repeated), 0), min(i.earliest), max(i.latest), bool_or(i.has_other_keys) is true
    from sourced as s left join imports as i on i.ordinal = s.import
    where s.place is not null group by 1, 2, 3 order by 1, 2
$$;
