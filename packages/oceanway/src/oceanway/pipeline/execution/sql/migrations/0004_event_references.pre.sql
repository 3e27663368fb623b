-- Purpose: deferred triggers replace the foreign keys to seapost.event (AMB-41). PostgreSQL cannot detach a partition that a
--   foreign key points into, so the keys prevented splitting and purging partitions. A fact still commits only with its event.

select e.event_id from seapost.event as e limit 0;  -- fails now, not at the first commit, if roles.sql was not applied

create function execution.event_exists()
returns trigger
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_event_id uuid;
begin
    case tg_argv[0]
        when 'closed_event_id' then v_event_id := new.closed_event_id;
        when 'event_id' then v_event_id := new.event_id;
        when 'finalized_event_id' then v_event_id := new.finalized_event_id;
    end case;
    if v_event_id is not null and not exists (select from seapost.event as e where e.event_id = v_event_id) then
        raise foreign_key_violation using message = format('%s.%s must name a stored event', tg_table_name, tg_argv[0]);
    end if;
    return null;
end $$;

do $$
declare
    v_key record;
begin
    for v_key in
        select k.conrelid::regclass as relation, k.conname, a.attname
        from pg_catalog.pg_constraint as k
        join pg_catalog.pg_attribute as a on a.attrelid = k.conrelid and a.attnum = k.conkey[1]
        where k.connamespace = 'execution'::regnamespace and k.confrelid = 'seapost.event'::regclass
    loop
        execute format('alter table %s drop constraint %I', v_key.relation, v_key.conname);
        execute format('create constraint trigger %I after insert on %s deferrable initially deferred for each row '
            'execute function execution.event_exists(%L)', v_key.attname || '_exists', v_key.relation, v_key.attname);
    end loop;
end $$;
