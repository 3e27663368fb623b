-- Purpose: whether a tenant can list, book and dismiss a payment. The default tenant also handles the unbooked payments
--   that name a tenant without any key, such as a misspelt one.
-- Locks: none.
-- Errors: none.
create or replace function api.payment_is_handled_by(p_payment api.payment, p_tenant text)
returns boolean
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select p_payment.tenant = p_tenant or p_tenant = 'default' and p_payment.top_up is null
        and not exists (select from api.key as k where k.tenant = p_payment.tenant)
$$;
