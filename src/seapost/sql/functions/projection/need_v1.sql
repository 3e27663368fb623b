-- Purpose: returns the step that a projection version's setup lacks, or null. `register`: it is not registered here,
-- and no consumer elsewhere has acknowledged an event since it got its routes. `rebuild`: it lacks an event from before
-- those routes. Only the last `p_limit` such events are examined, or all if that is null. A hint, not a proof (REF-05).
-- Locks: none.
-- Errors: none.
create or replace function seapost.projection_need_v1(p_name text, p_version text, p_limit int)
returns text
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
declare
    v_sets constant bigint[] := array(
        select m.definition_id from seapost.delivery_set_member as m where m.projection_name = p_name);
    v_routed_at constant timestamptz := (
        select coalesce(min(d.activated_at), seapost.clock_now()) from seapost.delivery_set_version as d
        where d.activated_at > all (select o.activated_at from seapost.delivery_set_version as o
                                    where o.activated_at is not null and o.definition_id <> all (v_sets)));
    v_skew constant interval := interval '1 minute';  -- an event's ID has its producer's time
    v_high constant uuid := seapost.archive_border(v_routed_at + v_skew);
    v_low uuid := seapost.archive_border(v_routed_at - v_skew);
    v_key text;
begin
    select v.receipt_key into v_key from seapost.projection_version as v
    where v.projection_name = p_name and v.projection_version = p_version;
    if not found then
        return case when not exists (
            select from seapost.delivery_acknowledgement as a where a.event_id >= v_low and a.destination = any (array(
                select m.destination from seapost.delivery_set_member as m where m.projection_name = p_name)))
            then 'register' end;
    end if;
    if exists (select from seapost.projection_rebuild as r
               where r.projection_name = p_name and r.projection_version = p_version and r.finished_at > v_routed_at)
    then
        return null;
    end if;
    v_low := coalesce((select e.event_id from seapost.event as e where e.event_id < v_high and p_limit is not null
                       order by e.event_id desc offset p_limit limit 1), '00000000-0000-0000-0000-000000000000');
    return case when exists (
        select from seapost.projection_source(p_name, p_version) as s
        where s.event_id > v_low and s.event_id < v_high
          and not exists (select from seapost.inbox_receipt as i where i.consumer = v_key and i.event_id = s.event_id)
          and not exists (select from seapost.event as e
                          where e.event_id = s.event_id and e.definition_id = any (v_sets)))
        then 'rebuild' end;
end $$;
