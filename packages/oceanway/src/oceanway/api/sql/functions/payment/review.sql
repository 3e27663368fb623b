-- Purpose: books an account's refunded and disputed payments again after an entry by hand (REF-68).
-- Locks: the payments; the caller holds the account. It skips a locked one, whose holder is waiting for the account and
--   then books it.
-- Errors: none.
create or replace function api.payment_review(p_account text)
returns void
language sql
set search_path = pg_catalog, pg_temp
as $$
    select api.payment_book(k.payment_id, null, false)
    from unnest(array(
        select p.payment_id from api.payment as p where p.account = p_account and p.refunded + p.disputed > 0
        for no key update skip locked)) as k (payment_id)
$$;
