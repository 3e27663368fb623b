-- Purpose: returns a batch call's event IDs, if they and its destination are not null and its arrays have the same
-- length, at most 10,000. To let the planner inline it, the function is one expression with qualified names and no
-- search_path setting.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.delivery_checked_ids(
    p_destination text, p_event_ids uuid[], variadic p_lengths int[]
)
returns uuid[]
language sql
stable
as $$
    select case when p_destination is not null and pg_catalog.cardinality(p_event_ids) <= 10000
        and pg_catalog.cardinality(p_event_ids) = all (p_lengths)
        then p_event_ids else seapost.delivery_refuse_ids() end
$$;
