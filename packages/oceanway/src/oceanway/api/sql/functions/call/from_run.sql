-- Purpose: turns a whole run that has ended into a call with an empty share, whose own run it then is. A run's
--   manifest is immutable and billing corrects each of its units separately, whereas a share can take any unit. Also,
--   only a call can be in review.
-- Locks: the account, then its window; the caller holds the run.
-- Errors: OW001 the run is sealed.
create or replace function api.call_from_run(p_run api.run)
returns api.call
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_call api.call;
begin
    if p_run.is_sealed then
        raise exception using errcode = 'OW001',
            message = 'usage: the run is older than the retention period and can no longer be corrected';
    end if;
    perform from billing.account as a where a.billing_account_id = p_run.account for no key update;
    insert into api.call (call_id, account, price_book, units, outcome, reserved, reports, occurred_at, expires_at,
        closed_at, tags, attempt_id, window_id)
    select p_run.run_id, p_run.account, b.ordinal, p_run.units, p_run.outcome, r.reserved_amount,
        api.run_standing(p_run), p_run.occurred_at, p_run.expires_at, p_run.closed_at, p_run.tags, p_run.attempt_id,
        api.window_add(p_run.account, b.ordinal, p_run.occurred_at, 0, 0)
    from api.price_book as b cross join billing.reservation as r
    where b.name = p_run.price_book and b.version = p_run.price_book_version and r.run_id = p_run.run_id
    returning * into strict v_call;
    return v_call;
end $$;
