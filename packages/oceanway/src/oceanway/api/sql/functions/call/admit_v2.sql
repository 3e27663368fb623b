-- Purpose: claims a new ID, stores an open call and reserves its funds. Uses the version in effect if p_version
--   is null. A call of a free model reserves nothing.
-- Locks: the ID, so a concurrent duplicate waits; then the account.
-- Errors: OW001 a run that bypassed the API has the ID; OW008 the balance, less open debt, does not cover the amount,
--   or as limit_check.
-- Returns: the call; no row, with nothing changed, if the ID is taken, or account and price book do not exist or match.
create or replace function api.call_admit_v2(
    p_call text, p_fingerprint bytea, p_account text, p_price_book text, p_version text, p_reserve numeric,
    p_expires_in_seconds integer, p_tags jsonb, p_attempt uuid
)
returns table (
    id text, account text, price_book text, price_book_version text, units text[], currency text, state text,
    outcome text, usage jsonb, reserved numeric, total numeric, lines jsonb, occurred_at timestamptz,
    expires_at timestamptz, error text, window_run text, tags jsonb
)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_book api.price_book;
begin
    select * into v_book from api.price_book_find(p_price_book, p_version, now());
    if not jsonb_path_exists(v_book.prices, '$.* ? (@ != "0")') then
        p_reserve := 0;
    end if;
    insert into api.record (record_id, fingerprint, run_id, amount)
    select p_call, p_fingerprint, p_call, p_reserve from billing.account as a
    where a.billing_account_id = p_account and a.currency = v_book.currency
    on conflict do nothing;
    if not found then
        return;
    end if;
    if exists (select from billing.reservation as r where p_call in (r.run_id, r.billing_reservation_id)) then
        raise exception using errcode = 'OW001', message = 'id: already used with different content';
    end if;
    insert into api.call (call_id, account, price_book, reserved, occurred_at, expires_at, tags, attempt_id)
    values (p_call, p_account, v_book.ordinal, p_reserve, now(), now() + make_interval(secs => p_expires_in_seconds),
        p_tags, p_attempt);
    if not billing.account_hold(p_account, p_reserve, true) then
        raise exception using errcode = 'OW008',
            message = format('account: insufficient funds for %s %s', trim_scale(p_reserve), v_book.currency);
    end if;
    if p_tags is not null and exists (select from api.spending_limit as l where l.account = p_account) then
        perform api.limit_check(p_account, p_tags, p_reserve);
        perform api.limit_count(p_account, p_tags, now(), 1, 0, p_reserve);
    end if;
    return query select * from api.call_read(p_call);
end $$;
