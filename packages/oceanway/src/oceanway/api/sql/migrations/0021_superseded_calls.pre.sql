-- Purpose: an expired call that a record has billed or waived no longer counts beside that record's run. Corrects the
--   counts that spending limits and the totals of purged calls have stored. Closed statements never change.

-- Of `calls`, those for which another run counts.
alter table api.usage_total add column superseded integer not null default 0;

do $$
declare
    v_records constant text[] := array(select r.record_id from api.record as r where r.record_id like '%/expired');
    v_calls constant text[] := array(select left(i, -8) from unnest(v_records) as i);
    v_account text;
    v_limit api.spending_limit;
    v_time_zone constant text := current_setting('timezone');
begin
    -- A purged call has left only its tenant and time in the record. The record's run has its account and tags, unless
    -- that is purged too. A total that begins or ends at that very time is preferred, and if the totals of several
    -- accounts or tags still fit, none is changed.
    with purged as (
        select r.record_id, r.occurred_at, coalesce(c.account, a.account) as account,
            coalesce(c.tags, a.tags, '{}') as tags,
            coalesce(substring(r.record_id from '^ow[.]api/([^|]+)[|]'), 'default') as tenant
        from api.record as r
        left join api.call as c on c.call_id = r.run_id
        left join api.run as a on a.run_id = r.run_id
        where r.record_id = any (v_records)
          and not exists (select from api.call as o where o.call_id = left(r.record_id, -8))
          and not exists (select from api.run as o where o.run_id = left(r.record_id, -8))
    ), fitting as (
        select p.record_id, t.ctid as row_id, t.account, t.tags,
            rank() over (partition by p.record_id order by p.occurred_at in (t.first_at, t.last_at) desc) as rank
        from api.usage_total as t
        join api.price_book as b on b.ordinal = t.price_book
        join purged as p on p.tenant = b.tenant and p.occurred_at between t.first_at and t.last_at
            and date_trunc('day', p.occurred_at, 'UTC') = date_trunc('day', t.first_at, 'UTC')
        where p.account is null or (p.account = t.account and p.tags = t.tags)
    ), certain as (
        select min(f.row_id) as row_id from fitting as f where f.rank = 1
        group by f.record_id having count(distinct (f.account, f.tags)) = 1
    )
    update api.usage_total as t set superseded = k.calls
    from (select c.row_id, count(*) as calls from certain as c group by c.row_id) as k where t.ctid = k.row_id;

    for v_account in
        select c.account from api.call as c where c.call_id = any (v_calls)
        union select t.account from api.usage_total as t where t.superseded > 0 order by 1
    loop
        for v_limit in select * from api.spending_limit as l where l.account = v_account loop
            perform from billing.account as a where a.billing_account_id = v_account for no key update;
            perform set_config('timezone', v_limit.time_zone, true);  -- as in limit_period
            update api.limit_total as t set calls = t.calls - k.calls
            from (
                select date_trunc(v_limit.period, s.at::timestamp)::date as first_day, s.value, sum(s.calls) as calls
                from (
                    select c.occurred_at, c.tags ->> v_limit.tag, 1 from api.call as c
                    where c.call_id = any (v_calls) and c.account = v_account
                    union all
                    select u.last_at, u.tags ->> v_limit.tag, u.superseded from api.usage_total as u
                    where u.account = v_account and u.superseded > 0) as s (at, value, calls)
                group by 1, 2) as k
            where t.limit_id = v_limit.limit_id and t.first_day = k.first_day and t.value = k.value;
        end loop;
    end loop;
    perform set_config('timezone', v_time_zone, true);
end $$;
