-- Purpose: stores the missing statements of up to p_limit accounts after the account p_after, each in the order of its
--   periods. An account has a statement for every period that was closed after it was opened.
-- Locks: the tenant's periods (advisory); no account, so admissions continue.
-- Errors: as account_charges.
-- Returns: the last account that it visited; null when there are no more.
create or replace function api.period_store_v1(p_tenant text, p_prefix text, p_after text, p_limit integer)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_account billing.account;
    v_period api.period;
    v_last text;
begin
    perform pg_advisory_xact_lock(hashtextextended('oceanway period ' || p_tenant, 0));
    for v_account in
        select * from api.account_of_tenant(p_prefix) as a
        where a.billing_account_id > p_after order by a.billing_account_id limit p_limit
    loop
        v_last := v_account.billing_account_id;
        for v_period in
            select * from api.period as p
            where p.tenant = p_tenant and p.closed_at >= v_account.opened_at and p.month > (
                select coalesce(max(s.month), '') from api.statement as s where s.account = v_last)
            order by p.month
        loop
            insert into api.statement (account, month, document, stated)
            select v_last, v_period.month, c.document, c.stated from api.period_compute(v_last, v_period) as c;
        end loop;
    end loop;
    return v_last;
end $$;
