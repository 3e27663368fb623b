-- Purpose: starts or resumes a retention run for the oldest expired partition of a source; returns null if none is due.
-- After commit, writes concerning that partition's events are tracked.
-- Locks: SHARE ROW EXCLUSIVE on the old partitions of the source: call it with a small lock_timeout.
-- Errors: SP013 invalid argument; 55P03 lock timeout.
create or replace function seapost.retention_begin_v1(p_source_kind text, p_actor text)
returns int
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_border constant uuid := seapost.retention_due(p_source_kind);
    v_run_id int;
    v_table text;
    v_partition text;
begin
    perform seapost.audit_check_actor(p_actor);
    select r.run_id into v_run_id from seapost.retention_run as r
    where r.source_kind = p_source_kind and r.ended_at is null;
    if found or v_border is null then
        perform seapost.durability_barrier();
        return v_run_id;
    end if;
    foreach v_table in array seapost.retention_tables(p_source_kind) loop
        for v_partition in select p.partition_name from seapost.retention_partitions(v_table) as p
            where p.high <= v_border loop
            if not exists (select from pg_trigger as t
                           where t.tgname = 'touch' and t.tgrelid = format('seapost.%I', v_partition)::regclass) then
                execute format('create trigger touch after insert on seapost.%I for each row '
                    'execute function seapost.retention_touch(%L)',
                    v_partition, p_source_kind);
            end if;
        end loop;
    end loop;
    delete from seapost.retention_stay as s where s.source_kind = p_source_kind;
    delete from seapost.retention_touch as t where t.source_kind = p_source_kind;  -- the scan will see these changes
    insert into seapost.retention_run (source_kind, border, state, actor, started_at, obligations, last_event_id)
    values (p_source_kind, v_border, 'examining', p_actor, seapost.clock_now(), seapost.retention_obligations(),
        '00000000-0000-0000-0000-000000000000')
    returning run_id into v_run_id;
    return v_run_id;
end $$;
