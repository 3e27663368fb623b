-- Purpose: posts a signed entry to an account's funds. Idempotent by its reference. The caller checks that a negative
--   one is covered.
-- Locks: the account row.
-- Errors: OW001 the reference belongs to another entry; OW004 no such account; 23514 the sign does not suit the kind.
-- Returns: whether the entry is new.
create or replace function billing.account_post(
    p_reference text, p_account text, p_kind text, p_amount numeric, p_origin text, p_occurred_at timestamptz,
    p_expires_at timestamptz
)
returns boolean
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    perform from billing.account as a where a.billing_account_id = p_account for no key update;
    if not found then
        raise exception using errcode = 'OW004', message = 'the account does not exist';
    end if;
    insert into billing.deposit (deposit_ref, billing_account_id, kind, amount, origin_ref, occurred_at, expires_at)
    values (p_reference, p_account, p_kind, p_amount, p_origin, p_occurred_at, p_expires_at)
    on conflict (deposit_ref) do nothing;
    if not found then
        perform from billing.deposit as d
        where d.deposit_ref = p_reference and (p_occurred_at is null or d.occurred_at = p_occurred_at)
          and (d.billing_account_id, d.kind, d.amount, d.origin_ref, d.expires_at)
              is not distinct from (p_account, p_kind, p_amount, p_origin, p_expires_at);
        if not found then
            raise exception using errcode = 'OW001', message = 'the reference belongs to another deposit';
        end if;
        return false;
    end if;
    update billing.account as a set deposited = a.deposited + p_amount, available = a.available + p_amount
    where a.billing_account_id = p_account;
    return true;
end $$;
