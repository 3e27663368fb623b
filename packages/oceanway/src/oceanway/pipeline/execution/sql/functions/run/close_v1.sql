-- Purpose: closes runs atomically and appends one closure event for each. No attempt can be added afterwards (TX-14).
--   Arguments are parallel arrays.
-- Locks: the runs in order; the delivery set, shared.
-- Errors: OW002 an attempt was registered since the set was read; OW003 inconsistent documents; OW004 no such run;
--   OW005 a run is closed; those of `seapost.outbox_append_prepared_v1`.
create or replace function execution.run_close_v1(p_sets bytea[], p_facts bytea[], p_events bytea[])
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_item record;
begin
    if cardinality(p_facts) <> any (array[cardinality(p_sets), cardinality(p_events)]) then
        raise exception using errcode = 'OW003', message = 'each closure must have one attempt set and one event';
    end if;
    for v_item in
        select i.attempt_set, i.fact, i.event from unnest(p_sets, p_facts, p_events) as i (attempt_set, fact, event)
        order by convert_from(i.fact, 'UTF8')::jsonb ->> 'runId'
    loop
        perform execution.run_close(v_item.attempt_set, v_item.fact, v_item.event);
    end loop;
    if cardinality(p_events) > 0 then
        perform seapost.outbox_append_prepared_v1(p_events);
    end if;
end $$;
