-- Purpose: removes an application's periodic events other than these, and with `p_exclusive` those of all other
-- applications. A process that still has one keeps appending its runs.
-- Locks: the schedule rows.
-- Errors: SP013 invalid argument.
create or replace function seapost.schedule_remove_v1(
    p_application text, p_kept text[], p_exclusive boolean, p_actor text
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_one record;
begin
    perform seapost.audit_check_actor(p_actor);
    for v_one in
        select s.application, s.name from seapost.schedule as s
        where s.removed_at is null
          and case when s.application = p_application then s.name <> all (p_kept) else p_exclusive end
        order by 1, 2
    loop
        update seapost.schedule as s set removed_at = seapost.clock_now()
        where s.application = v_one.application and s.name = v_one.name;
        perform seapost.audit_append(p_actor, 'schedule.remove',
            left(v_one.application || '/' || v_one.name, 200), null);
    end loop;
end $$;
