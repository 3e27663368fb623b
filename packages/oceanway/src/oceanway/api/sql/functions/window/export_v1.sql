-- Purpose: returns the oldest settled window that was last posted at least p_age ago, with its archive file's content.
-- Locks: none.
-- Errors: none.
create or replace function api.window_export_v1(p_age interval)
returns table (window_id bigint, lines bytea)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select o.window_id, l.lines
    from (
        select w.window_id from api.spending_window as w
        where w.state = 'posted' and w.posted_at <= now() - p_age and not api.window_is_pending(w.window_id)
        order by w.posted_at limit 1) as o
    cross join lateral api.window_lines(o.window_id) as l
$$;
