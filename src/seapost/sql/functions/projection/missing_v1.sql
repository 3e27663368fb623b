-- Purpose: returns those of the given events that are due and that a projection version has neither applied nor waived,
-- for rebuilding from another source (AMB-39).
-- Locks: none.
-- Errors: SP013 invalid argument; SP030 the rebuild was taken over or paused.
create or replace function seapost.projection_missing_v1(
    p_name text, p_version text, p_token uuid, p_event_ids uuid[]
)
returns setof uuid
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_key text;
    v_now constant timestamptz := seapost.clock_now();
begin
    if cardinality(p_event_ids) > 10000 then
        raise exception using errcode = 'SP013', message = 'p_event_ids must have at most 10000 items';
    end if;
    v_key := seapost.projection_claimed_key(p_name, p_version, p_token);
    return query
    select u.event_id from unnest(p_event_ids) as u (event_id)
    where not exists (select from seapost.inbox_receipt as i where i.consumer = v_key and i.event_id = u.event_id)
      and not exists (select from seapost.projection_waiver as w
                      where w.event_id = u.event_id and w.projection_name = p_name and w.projection_version = p_version)
      and not exists (select from seapost.cancelled_events as c where c.event_id = u.event_id offset 0)
      and not seapost.projection_is_delayed(u.event_id, v_now);
end $$;
