-- Purpose: replaces the calls of a settled window by daily totals for each set of tags. p_digest is the SHA-256 of
--   their archive file as read back. The IDs stay in api.record, so a purged call is not billed again.
-- Locks: the calls in order, the account, then the window.
-- Errors: OW002 the window is not settled, or its calls differ from the archive.
create or replace function api.window_purge_v1(p_window bigint, p_digest bytea)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_calls record;
begin
    perform from api.call as c where c.window_id = p_window order by c.call_id for update;
    v_calls := api.window_lines(p_window);
    with gone as (
        delete from api.call as c where c.call_id = any (v_calls.call_ids)
        returning c.account, c.price_book, c.occurred_at, c.share, coalesce(c.tags, '{}') as tags,
            api.period_bin('day', c.occurred_at) as day,
            c.outcome = 'expired' and api.call_is_superseded(c.call_id) as is_superseded
    ), quantity as (
        select s.price_book, s.day, s.tags, jsonb_object_agg(s.unit, trim_scale(s.quantity)::text) as share
        from (
            select g.price_book, g.day, g.tags, u.key as unit, sum(u.value::numeric) as quantity
            from gone as g cross join jsonb_each_text(g.share) as u group by g.price_book, g.day, g.tags, u.key) as s
        group by s.price_book, s.day, s.tags
    )
    insert into api.usage_total (window_id, account, price_book, first_at, last_at, calls, superseded, share, tags)
    select p_window, g.account, g.price_book, min(g.occurred_at), max(g.occurred_at), count(*),
        count(*) filter (where g.is_superseded), coalesce(q.share, '{}'), g.tags
    from gone as g left join quantity as q using (price_book, day, tags)
    group by g.account, g.price_book, g.day, g.tags, q.share;
    perform from billing.account as a join api.spending_window as w on w.account = a.billing_account_id
    where w.window_id = p_window for no key update of a;
    update api.spending_window as w set state = 'purged', archive_digest = p_digest
    where w.window_id = p_window and w.state = 'posted' and not api.window_is_pending(p_window)
      and sha256(v_calls.lines) = p_digest;
    if not found then
        raise exception using errcode = 'OW002', message = 'the window differs from its archive; nothing was purged';
    end if;
    delete from api.credit_use as u where u.call_id = any (v_calls.call_ids) and u.credit_ref is not null;
    update api.credit_use as u set call_id = '' where u.call_id = any (v_calls.call_ids);  -- credit may yet pay for it
end $$;
