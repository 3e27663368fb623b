-- Purpose: counts calls into the open window of their account and UTC month. A window is closed, and another opened,
--   when a call would take it above 10,000 calls, an amount of 10,000 or a quantity's 18 digits. With more than 8
--   price book versions the limit is 13 digits, so that window_combine always succeeds; `price_books` lists up to 9.
--   A window is due ten minutes after the end of its month, or after its opening if the month is over.
-- Locks: the window; the caller holds the account.
-- Errors: none.
-- Returns: the window's ID; null, with nothing changed, if several calls do not fit and must be added one by one.
create or replace function api.window_add(
    p_account text, p_price_book bigint, p_occurred_at timestamptz, p_amount numeric, p_volume numeric,
    p_calls integer default 1
)
returns bigint
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_month constant date := date_trunc('month', p_occurred_at at time zone 'UTC');
    v_window bigint;
begin
    update api.spending_window as w
    set calls = w.calls + p_calls, amount = w.amount + p_amount, volume = w.volume + p_volume,
        price_books = (array_remove(w.price_books, p_price_book) || p_price_book)[:9]
    where w.account = p_account and w.month = v_month and w.state = 'open'
      and w.calls + p_calls <= 10000 and w.amount + p_amount <= 10000 and w.volume + p_volume < 1e18
      and (w.volume + p_volume < 1e13 or cardinality(array_remove(w.price_books, p_price_book)) < 8)
    returning w.window_id into v_window;
    if found then
        return v_window;
    elsif p_calls > 1 and (p_amount > 10000 or p_volume >= 1e18 or exists (
        select from api.spending_window as w where w.account = p_account and w.month = v_month and w.state = 'open'))
    then
        return null;
    end if;
    update api.spending_window as w set state = 'closed', due_at = now()
    where w.account = p_account and w.month = v_month and w.state = 'open';
    insert into api.spending_window as w (run_id, tenant, account, month, calls, amount, volume, price_books, due_at)
    select coalesce(substring(p_account from '^ow[.]api/[^|]+[|]'), '') || 'window/' || gen_random_uuid(), b.tenant,
        p_account, v_month, p_calls, p_amount, p_volume, array[p_price_book],
        greatest((v_month + interval '1 month') at time zone 'UTC', now()) + interval '10 minutes'
    from api.price_book as b where b.ordinal = p_price_book
    returning w.window_id into strict v_window;
    return v_window;
end $$;
