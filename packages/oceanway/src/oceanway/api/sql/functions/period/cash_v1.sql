-- Purpose: the cash entries on an account's statement for a month, each with the kind under which it counts there. An
--   account that was opened after the close has none.
-- Locks: none.
-- Errors: OW001 a close was interrupted before it reached the account.
create or replace function api.period_cash_v1(p_tenant text, p_account text, p_month text)
returns table (kind text, amount numeric, reference text, origin text, occurred_at timestamptz)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_period constant api.period := api.period_find(p_tenant, p_month, null);
    v_last api.statement;
    v_before jsonb;
    v_after jsonb;
begin
    select * into v_last from api.statement as s
    where s.account = p_account and s.month <= p_month order by s.month desc limit 1;
    perform from api.period as p join billing.account as a on a.opened_at <= p.closed_at
    where p.tenant = p_tenant and a.billing_account_id = p_account
      and p.month > coalesce(v_last.month, '') and p.month <= p_month;
    if found then
        raise exception using errcode = 'OW001', message = 'period: a close is not finished; wait, or close it again';
    elsif v_period.closed_at is not null then
        v_before := v_last.document -> 'funds_before';
        v_after := v_last.stated -> 'funds';
    else
        v_before := case p_month when api.period_next(p_tenant) then v_last.stated -> 'funds'
            else api.account_funds(p_account, v_period.start_at) end;
        v_after := api.account_funds(p_account, v_period.end_at);
    end if;
    return query select  -- a statement that release 0.5.0 or an earlier one has stored is not netted
        case when c.is_netted and (v_period.closed_at is null or v_last.document -> 'funds_after' <> v_after)
            then 'refund' else d.kind end,
        d.amount, case when d.kind <> 'void' then d.deposit_ref end, d.origin_ref, coalesce(d.occurred_at, d.booked_at)
    from api.account_cash(p_account, v_period.start_at, v_before, v_period.end_at, v_after) as c
    cross join lateral (select (c.entry).*) as d order by d.booked_at, d.deposit_ref;
end $$;
