-- Purpose: an account's stored statement for a closed month, or the present figures for an open one. Those of the next
--   month to close include its adjustments.
-- Locks: none.
-- Errors: OW001 a close was interrupted before it reached the account; OW004 the account was opened after the close; as
--   account_charges. Null for an unknown account.
create or replace function api.period_statement_v1(p_tenant text, p_account text, p_month text)
returns jsonb
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set timezone = 'UTC'
as $$
declare
    v_period constant api.period := api.period_find(p_tenant, p_month, null);
    v_opened_at timestamptz;
    v_missing text;
    v_document jsonb;
begin
    select a.opened_at into v_opened_at from billing.account as a where a.billing_account_id = p_account;
    if not found then
        return null;
    end if;
    select min(p.month) into v_missing from api.period as p
    where p.tenant = p_tenant and p.month <= p_month and p.closed_at >= v_opened_at
      and not exists (select from api.statement as s where s.account = p_account and s.month = p.month);
    if v_missing is not null then
        raise exception using errcode = 'OW001', message = format(
            'period: the close of %s has not reached this account; wait, or close it again', v_missing);
    elsif v_period.closed_at < v_opened_at then
        raise exception using errcode = 'OW004', message = 'period: closed before the account was opened';
    elsif v_period.closed_at is not null then
        select s.document into strict v_document from api.statement as s
        where s.account = p_account and s.month = p_month;
    elsif p_month = api.period_next(p_tenant) then
        select c.document into v_document from api.period_compute(p_account, v_period) as c;
    else
        v_document := api.account_statement_v2(p_account, v_period.start_at, v_period.end_at);
    end if;
    return v_document || jsonb_build_object('period', p_month, 'time_zone', v_period.time_zone,
        'start', v_period.start_at, 'end', v_period.end_at, 'closed_at', v_period.closed_at);
end $$;
