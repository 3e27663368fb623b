-- Purpose: in a producer's database, returns the envelopes of those of these events that have not been purged.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.completeness_envelopes_v1(p_event_ids uuid[])
returns table (event_id uuid, envelope bytea)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
begin
    if (cardinality(p_event_ids) <= 10000) is not true then
        raise exception using errcode = 'SP013', message = 'p_event_ids must have at most 10000 items';
    end if;
    return query select e.event_id, e.envelope from seapost.event as e where e.event_id = any (p_event_ids);
end $$;
