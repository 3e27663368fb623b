-- Purpose: lets an account's credit pay for these parts of calls, in order, earliest end first (REF-61). Cash pays for
--   the rest, which is recorded as unpaid if p_is_overdrawn. Held credit pays only if it ended after p_admitted_at.
-- Locks: none; the caller holds the account.
-- Errors: none.
create or replace function api.credit_spend(
    p_account text, p_calls text[], p_lows numeric[], p_highs numeric[], p_is_overdrawn boolean,
    p_admitted_at timestamptz default 'infinity'
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    with charge as (
        select c.call_id, c.low, c.high - c.low as amount, sum(c.high - c.low) over (order by c.place) as total
        from unnest(p_calls, p_lows, p_highs) with ordinality as c (call_id, low, high, place)
    ), credit as (
        select c.credit_ref, c.unspent, sum(c.unspent) over (order by c.ends_at, c.credit_ref) as total
        from api.credit as c
        where c.account = p_account and c.unspent > 0 and (c.held is null or c.ends_at > p_admitted_at)
    ), fund (credit_ref, span) as (
        select c.credit_ref, numrange(c.total - c.unspent, c.total) from credit as c
        union all
        select null, numrange((select coalesce(max(c.total), 0) from credit as c), null) where p_is_overdrawn
    ), used as (
        insert into api.credit_use as u (call_id, account, credit_ref, low, high)
        select c.call_id, p_account, f.credit_ref, lower(p.span) - p.shift, upper(p.span) - p.shift
        from charge as c cross join fund as f
        cross join lateral (values (f.span * numrange(c.total - c.amount, c.total), c.total - c.amount - c.low))
            as p (span, shift)
        where not isempty(p.span) order by lower(p.span)
        returning u.credit_ref, u.high - u.low as amount
    )
    update api.credit as c set unspent = c.unspent - s.amount
    from (select u.credit_ref, sum(u.amount) as amount from used as u group by u.credit_ref) as s
    where c.credit_ref = s.credit_ref;
end $$;
