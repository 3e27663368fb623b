-- Purpose: stores new runs. An open run is forwarded after a delay, so that a short one takes a single pass.
-- Locks: the account of an open run with tags; the caller has claimed the IDs, and an admission's claim has its hold.
-- Errors: OW003 as guard_past; OW008 as limit_check.
create or replace function api.run_create_v1(p_tenant text, p_runs jsonb)
returns void
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    select api.guard_past(max(r.occurred_at)) from jsonb_to_recordset(p_runs) as r (occurred_at timestamptz);
    select from billing.account as a
    join jsonb_to_recordset(p_runs) as r (account text, outcome text, tags jsonb) on r.account = a.billing_account_id
    where r.outcome is null and r.tags is not null order by a.billing_account_id for no key update of a;
    select api.limit_check(r.account, r.tags, k.amount)
    from jsonb_to_recordset(p_runs) as r (
        id text, account text, price_book text, version text, outcome text, tags jsonb)
    join api.record as k on k.record_id = r.id
    join api.price_book as b on b.name = r.price_book and b.version = r.version
    where r.outcome is null and r.tags is not null and jsonb_path_exists(b.prices, '$.* ? (@ != "0")')
      and exists (select from api.spending_limit as l where l.account = r.account);
    insert into api.run (run_id, tenant, account, price_book, price_book_version, units, reports, outcome, occurred_at,
        expires_at, closed_at, forward_at, tags, attempt_id)
    select r.id, p_tenant, r.account, r.price_book, r.version, r.units, r.reports, r.outcome, r.occurred_at,
        now() + make_interval(secs => r.expires_in_seconds), case when r.outcome is not null then now() end,
        now() + make_interval(secs => least(r.expires_in_seconds, 10)), r.tags, r.attempt_id
    from jsonb_to_recordset(p_runs) as r (id text, account text, price_book text, version text, units text[],
        reports jsonb, outcome text, occurred_at timestamptz, expires_in_seconds integer, tags jsonb, attempt_id uuid)
$$;
