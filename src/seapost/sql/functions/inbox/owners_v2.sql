-- Purpose: returns those of the events whose function a live process runs, and those whose function has left a
-- failure. A failure is returned once (DLV-23). After an outage, an owner whose row has expired still counts as alive,
-- because it could not renew (DLV-28).
-- Locks: the rows of inbox_owner with a failure, which it deletes.
-- Errors: none.
create or replace function seapost.inbox_owners_v2(p_consumer text, p_event_ids uuid[], p_is_after_outage boolean)
returns table (event_id uuid, failure text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_column
begin
    for event_id, failure in
        select o.event_id, o.failure from seapost.inbox_owner as o
        where o.consumer = p_consumer and o.event_id = any (p_event_ids)
          and (o.expires_at > seapost.clock_now() or (p_is_after_outage and o.failure is null))
        order by o.event_id
    loop
        if inbox_owners_v2.failure is not null then  -- only then, so that a read-only database can answer
            delete from seapost.inbox_owner as o
            where o.consumer = p_consumer and o.event_id = inbox_owners_v2.event_id and o.failure is not null;
        end if;
        return next;
    end loop;
end $$;
