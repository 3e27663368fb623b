-- Purpose: creates or changes a limit, and counts the calls that its period already has. The time zone defaults to the
--   limit's own, then to that of the tenant's last closed month, then to UTC.
-- Locks: the account.
-- Errors: OW003 an unknown time zone, a tag that the account's latest calls lack unless p_is_new_tag, or a bound that
--   divides a total of purged calls; OW004 no such account.
create or replace function api.limit_set_v1(
    p_tenant text, p_account text, p_tag text, p_value text, p_period text, p_amount numeric, p_time_zone text,
    p_is_new_tag boolean
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_custom_plan
as $$
declare
    v_limit api.spending_limit;
    v_seen record;
    v_period record;
begin
    if p_time_zone is not null and not exists (select from pg_timezone_names as z where z.name = p_time_zone) then
        raise exception using errcode = 'OW003', message = 'time_zone: must be an IANA name, such as Europe/Berlin';
    end if;
    select count(*) as calls, array_agg(distinct n.name order by n.name) filter (where n.name is not null) as names
    into v_seen
    from (
        (select c.tags from api.call as c where c.account = p_account order by c.occurred_at desc limit 1000)
        union all
        (select a.tags from api.run as a where a.account = p_account and a.charges is null
         order by a.occurred_at desc limit 1000)) as s
    left join lateral jsonb_object_keys(s.tags) as n (name) on true;
    if not p_is_new_tag and v_seen.calls > 0 and p_tag <> all (coalesce(v_seen.names, '{}'))
        and not exists (select from api.spending_limit as l where l.account = p_account and l.tag = p_tag)
    then
        raise exception using errcode = 'OW003', message = format(
            'tag: none of the account''s latest calls has %s; set new_tag (--new-tag) if later ones will. They have %s',
            p_tag, coalesce(array_to_string(v_seen.names, ', '), 'no tags'));
    end if;
    perform from billing.account as a where a.billing_account_id = p_account for no key update;
    if not found then
        raise exception using errcode = 'OW004', message = 'account: does not exist';
    end if;
    insert into api.spending_limit as l (account, tag, value, period, amount, time_zone)
    values (p_account, p_tag, coalesce(p_value, ''), p_period, p_amount, coalesce(p_time_zone,
        (select p.time_zone from api.period as p where p.tenant = p_tenant order by p.month desc limit 1), 'UTC'))
    on conflict (account, tag, value, period) do update
    set amount = p_amount, time_zone = coalesce(p_time_zone, l.time_zone)
    returning l.* into v_limit;
    delete from api.limit_total as t where t.limit_id = v_limit.limit_id;
    for v_period in
        select distinct p.* from generate_series(-1, 1) as h, api.limit_period(v_limit, now() + h * interval '1 hour') p
    loop
        if exists (
            select from api.usage_total as t
            where t.account = p_account and t.last_at >= v_period.start_at and t.first_at < v_period.start_at
              and t.tags ->> p_tag = coalesce(p_value, t.tags ->> p_tag) and v_period.end_at > now())
        then
            raise exception using errcode = 'OW003',
                message = 'time_zone: must be UTC, because only daily totals are kept of the start of this period';
        end if;
        insert into api.limit_total (limit_id, first_day, value, calls, spent, held)
        select v_limit.limit_id, v_period.first_day, s.value, sum(s.calls), sum(s.spent), sum(s.held)
        from (
            select c.tags ->> p_tag,
                (c.outcome is distinct from 'expired' or not api.call_is_superseded(c.call_id))::integer, c.amount,
                case when c.outcome is null then api.limit_held(c.reserved, c.price_book, c.reports) else 0 end
            from api.call as c
            where c.account = p_account and c.occurred_at >= v_period.start_at and c.occurred_at < v_period.end_at
            union all
            select t.tags ->> p_tag, t.calls - t.superseded, (api.call_cost(t.price_book, t.share)).amount, 0
            from api.usage_total as t
            where t.account = p_account and t.last_at >= v_period.start_at and t.last_at < v_period.end_at
        ) as s (value, calls, spent, held)
        where s.value = coalesce(p_value, s.value) group by s.value;
    end loop;
end $$;
