-- Purpose: one page of the open reservations older than an age, oldest first, after a position.
-- Locks: none.
-- Errors: none.
create or replace function billing.admission_overdue_v1(
    p_age interval, p_after timestamptz, p_after_run text, p_limit integer
)
returns table (admitted_at timestamptz, run_id text, manifest bytea, amount text, currency text)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select r.admitted_at, r.run_id, r.run_admission_manifest, trim_scale(r.reserved_amount)::text, r.currency
    from billing.reservation as r
    where r.state = 'open' and r.admitted_at <= statement_timestamp() - p_age
      and (r.admitted_at, r.run_id) > (coalesce(p_after, '-infinity'), coalesce(p_after_run, ''))
    order by r.admitted_at, r.run_id limit p_limit
$$;
