-- Purpose: replaces the calls of the oldest settled window that was last posted at least p_age ago by daily totals.
--   Calls with a run of their own stay. So do all IDs in api.record, so a purged call is never billed again.
-- Locks: the calls in order, then the window.
-- Errors: none.
-- Returns: the number of windows purged, 0 or 1.
create or replace function api.window_purge_v1(p_age interval)
returns integer
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_window bigint;
begin
    select w.window_id into v_window from api.spending_window as w
    where w.state = 'posted' and w.posted_at <= now() - p_age and not api.window_is_pending(w.window_id)
    order by w.posted_at limit 1;
    perform from api.call as c where c.window_id = v_window order by c.call_id for update;
    update api.spending_window as w set state = 'purged'
    where w.window_id = v_window and w.state = 'posted' and w.posted_at <= now() - p_age and w.due_at is null;
    if not found then
        return 0;
    end if;
    with gone as (
        delete from api.call as c
        where c.window_id = v_window and c.run_due_at is null
          and not exists (select from api.run as a where a.run_id = c.call_id)
        returning c.account, c.price_book, (c.occurred_at at time zone 'UTC')::date as day, c.occurred_at, c.share
    ), quantity as (
        select s.price_book, s.day, jsonb_object_agg(s.unit, trim_scale(s.quantity)::text) as share
        from (
            select g.price_book, g.day, u.key as unit, sum(u.value::numeric) as quantity
            from gone as g cross join jsonb_each_text(g.share) as u group by g.price_book, g.day, u.key) as s
        group by s.price_book, s.day
    )
    insert into api.usage_total (window_id, account, price_book, first_at, last_at, calls, share)
    select v_window, g.account, g.price_book, min(g.occurred_at), max(g.occurred_at), count(*), coalesce(q.share, '{}')
    from gone as g left join quantity as q using (price_book, day)
    group by g.account, g.price_book, g.day, q.share;
    return 1;
end $$;
