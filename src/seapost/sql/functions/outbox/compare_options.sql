-- Purpose: checks that a repeated append has the not-before time and the name of the first, and that the event has not
-- been cancelled. Times before the first append all mean "at once". A purged event has no name left, and only a time
-- that is still to come (DLY-02).
-- Locks: none.
-- Errors: SP002 it differs, or was cancelled.
create or replace function seapost.outbox_compare_options(p_event_id uuid, p_not_before timestamptz, p_name text)
returns void
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
as $$
declare
    v_created_at constant timestamptz := (select e.created_at from seapost.event as e where e.event_id = p_event_id);
    v_at_once timestamptz := coalesce(v_created_at, seapost.clock_now());
    v_stored constant timestamptz := coalesce(
        (select max(d.not_before) from seapost.delivery as d where d.event_id = p_event_id),
        (select y.not_before from seapost.kept_delay as y where y.event_id = p_event_id));
    v_problem text;
begin
    if v_stored is null and p_not_before > v_created_at and v_created_at < (
        select m.applied_at from seapost.schema_migration as m where m.number = 36 and m.phase = 'pre') then
        -- Until then, only the queue was sure to keep the time.
        v_at_once := coalesce((select max(r.created_at) from seapost.delivery_ready as r where r.event_id = p_event_id),
            p_not_before);
    end if;
    v_problem := case
        when exists (select from seapost.cancelled_events as c where c.event_id = p_event_id) then 'has been cancelled'
        when greatest(p_not_before, v_at_once) <> greatest(v_stored, v_at_once)
            then 'is already stored with a different not-before time'
        when v_created_at is not null
         and p_name is distinct from (select n.name from seapost.named_event as n where n.event_id = p_event_id)
            then 'is already stored with a different name' end;
    if v_problem is not null then
        raise exception using errcode = 'SP002', message = format('event %s %s', p_event_id, v_problem),
            detail = 'a stored event never changes; cancel or replace it, and give the new event a new id';
    end if;
end $$;
