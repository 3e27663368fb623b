-- Purpose: refuses a new hold that one of its limits does not cover, and names the one that lasts longest. A value's
--   own limit replaces the default of the same tag and period. A call that holds nothing is free, and passes.
-- Locks: none; the caller holds the account.
-- Errors: OW008 with the detail `spending_limit`, so that a process of an earlier release also answers 402.
create or replace function api.limit_check(p_account text, p_tags jsonb, p_hold numeric)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_found record;
begin
    select l.*, (api.limit_period(l.row, now())).end_at, l.amount - coalesce(u.spent + u.held, 0) as remaining
    into v_found
    from (
        select distinct on (m.tag, m.period) m as row, m.tag, m.period, m.amount
        from api.limit_matching(p_account, p_tags) as m order by m.tag, m.period, m.value desc) as l
    left join lateral api.limit_use(l.row, p_tags ->> l.tag) as u on true
    where p_hold > 0 and coalesce(u.spent + u.held, 0) + p_hold > l.amount
    order by end_at desc, remaining limit 1;
    if found then
        raise exception using errcode = 'OW008', detail = 'spending_limit', message = format(
            'tags.%s: the limit of %s %s a %s for %s has %s left until %s, and the call needs %s',
            v_found.tag, trim_scale(v_found.amount),
            (select a.currency from billing.account as a where a.billing_account_id = p_account), v_found.period,
            p_tags ->> v_found.tag, trim_scale(greatest(v_found.remaining, 0)),
            to_char(v_found.end_at at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"'), trim_scale(p_hold));
    end if;
end $$;
