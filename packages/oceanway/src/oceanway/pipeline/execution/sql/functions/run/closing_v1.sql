-- Purpose: returns the inputs for closing runs, in the order given: the admission, the stored attempts in attempt set
--   order, and the closure fact and its event, if any.
-- Locks: none.
-- Errors: none; an unknown run returns a row of nulls.
create or replace function execution.run_closing_v1(p_runs text[])
returns table (admission bytea, attempts jsonb, finalization bytea, closed_event_id uuid)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select r.admission_document, case when r.run_id is not null then execution.run_attempts(r.run_id) end, f.document,
        f.closed_event_id
    from unnest(p_runs) with ordinality as i (run_id, position)
    left join execution.run_execution as r on r.run_id = i.run_id
    left join execution.run_finalization as f on f.run_id = i.run_id
    order by i.position;
$$;
