-- Purpose: an account's runs that may have accepted charges, including those that a call is about to get. Has no SET
--   clause, so that the planner can inline it.
-- Locks: none.
-- Errors: none.
create or replace function api.account_accepted(p_account text)
returns table (run_id text, price_book text, price_book_version text, occurred_at timestamptz)
language sql
stable
as $$
    select a.run_id, a.price_book, a.price_book_version, a.occurred_at from api.run as a
    where a.account = p_account and a.charges is null
    union all
    select i.run_id, b.name, b.version, c.occurred_at
    from api.call as c
    join api.price_book as b on b.ordinal = c.price_book
    cross join unnest(api.call_run_ids(c.call_id)) as i (run_id)
    where c.account = p_account and c.run_due_at is not null
      and not exists (select from api.run as a where a.run_id = i.run_id)
$$;
