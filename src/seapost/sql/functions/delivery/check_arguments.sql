-- Purpose: checks that a batch call's arrays have the same length, at most 10,000, and that its destination and event
-- IDs are not null.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.delivery_check_arguments(
    p_destination text, p_event_ids uuid[], variadic p_lengths int[]
)
returns void
language plpgsql
immutable
set search_path = pg_catalog, pg_temp
as $$
begin
    if p_destination is null or p_event_ids is null or cardinality(p_event_ids) > 10000
       or (cardinality(p_event_ids) = all (coalesce(p_lengths, '{}'))) is not true then
        raise exception using errcode = 'SP013', message = 'array arguments must have the same length, at most 10000';
    end if;
end $$;
