-- Purpose: admits a reservation whose amount the account already holds, so it needs no cover (REF-16).
-- Locks: the primary keys of reservation and fence, then the account.
-- Errors: OW001 the reservation or run exists; OW003 inconsistent documents or currency; 23514 less is held.
create or replace function billing.admission_from_held(
    p_manifest bytea, p_amount numeric, p_currency text, p_trigger bytea, p_work bytea
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    if not billing.admission_write(p_manifest, p_amount, p_currency, p_trigger, p_work) then
        raise exception using errcode = 'OW001', message = 'the reservation was already admitted';
    end if;
    update billing.account as a set held = a.held - p_amount
    where a.billing_account_id = convert_from(p_manifest, 'UTF8')::jsonb ->> 'billingAccountId'
      and a.currency = p_currency;
    if not found then
        raise exception using errcode = 'OW003', message = 'currency: must be the currency of the account';
    end if;
end $$;
