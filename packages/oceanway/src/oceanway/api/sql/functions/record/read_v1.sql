-- Purpose: what has used these IDs. The run's columns are null once it is purged. `metered` is the outcome of an
--   admitted run, `open`, or `billed` if a usage record has billed it after its expiry.
-- Locks: none.
-- Errors: none; unknown and undone IDs are left out.
create or replace function api.record_read_v1(p_ids text[])
returns table (
    id text, fingerprint bytea, run text, amount numeric, is_settled boolean, account text, price_book text,
    version text, occurred_at timestamptz, tags jsonb, metered text, reports jsonb
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select r.record_id, r.fingerprint, r.run_id, r.amount,
        a.run_id is null and c.run_due_at is null and c.is_reduced is not true,
        coalesce(c.account, a.account), coalesce(b.name, a.price_book), coalesce(b.version, a.price_book_version),
        coalesce(c.occurred_at, a.occurred_at), coalesce(c.tags, a.tags),
        case when not k.is_admitted then null
             when exists (select from api.record as e where e.record_id = r.record_id || '/expired') then 'billed'
             else coalesce(c.outcome, a.outcome, 'open') end,
        case when k.is_admitted then coalesce(c.reports, a.reports) end
    from api.record as r
    left join lateral (select * from api.call as c where c.call_id = r.run_id offset 0) as c on true
    left join lateral (select * from api.run as a where a.run_id = r.run_id offset 0) as a on true
    left join api.price_book as b on b.ordinal = c.price_book
    cross join lateral (values (  -- the run of a usage record is closed at the time at which it expires
        coalesce(c.expires_at, a.expires_at) is distinct from coalesce(c.closed_at, a.closed_at))) as k (is_admitted)
    where r.record_id = any (p_ids) and r.fingerprint <> ''
$$;
