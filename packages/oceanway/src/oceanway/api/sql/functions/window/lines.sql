-- Purpose: returns the calls that a purge of the window deletes, as the JSON Lines of its archive file. Each is
--   followed by the credit that paid for it. Calls with a run of their own stay, and so do served ones in review.
-- Locks: none.
-- Errors: none.
create or replace function api.window_lines(p_window bigint, out call_ids text[], out lines bytea)
language sql
stable
set search_path = pg_catalog, pg_temp
set timezone = 'UTC'
as $$
    select coalesce(array_agg(c.call_id), '{}'), convert_to(coalesce(string_agg(
        format(E'{"table": "api.call", "row": %s}\n', to_jsonb(c)) || coalesce((
            select string_agg(format(E'{"table": "api.credit_use", "row": %s}\n', to_jsonb(u)), '' order by u.ordinal)
            from api.credit_use as u where u.call_id = c.call_id and u.credit_ref is not null), ''),
        '' order by c.call_id), ''), 'UTF8')
    from api.call as c
    where c.window_id = p_window and c.run_due_at is null
      and not exists (select from api.run as a where a.run_id = c.call_id)
      and not exists (
        select from api.review as v where v.call_id = c.call_id and v.run_id is null and v.cause <> 'unanswered')
$$;
