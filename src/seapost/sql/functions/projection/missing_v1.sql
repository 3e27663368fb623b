-- Purpose: returns those of the given events that a projection version handles but has not applied, for rebuilding from
-- another source (AMB-39).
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
begin
    if cardinality(p_event_ids) > 10000 then
        raise exception using errcode = 'SP013', message = 'p_event_ids must have at most 10000 items';
    end if;
    v_key := seapost.projection_claimed_key(p_name, p_version, p_token);
    return query
    select u.event_id from unnest(p_event_ids) as u (event_id)
    where not exists (select from seapost.inbox_receipt as i where i.consumer = v_key and i.event_id = u.event_id);
end $$;
