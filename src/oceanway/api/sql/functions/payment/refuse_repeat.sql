-- Purpose: refuses an operator's new entry under the ID of a refund or dispute that is booked from Stripe's events.
-- Locks: none; the caller holds the account.
-- Errors: OW001.
create or replace function api.payment_refuse_repeat(p_account text, p_reference text)
returns void
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    if exists (
        select from api.payment_event as e join api.payment as p on p.payment_id = e.payment_id
        where e.subject = regexp_replace(p_reference, '^.*[|]', '') and e.kind in ('refund', 'dispute')
          and p.account = p_account and p.amount is not null)
    then
        raise exception using errcode = 'OW001', message = 'reference: is booked already from Stripe''s events';
    end if;
end $$;
