-- Purpose: books the payments that named an account before it existed.
-- Locks: the payments, then the account.
-- Errors: none.
create or replace function api.payment_book_kept_v1(p_account text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform api.payment_book(k.payment_id, null, false)
    from unnest(array(
        select p.payment_id from api.payment as p where p.account = p_account and p.cause = 'account_unknown'
        order by p.payment_id for no key update)) as k (payment_id);
end $$;
