-- Purpose: purges events in one short transaction: replaces the expired partitions of each table with a small partition
-- of the retained events. Returns true if done or already done, and false if a hold, projection or replay requires
-- another scan. retention_drop_v1 drops the detached tables later.
-- Locks: the retention run's row; the advisory locks "projection register" and "retention hold"; then as
-- retention_lock.
-- Errors: SP060 refused, with the reason; SP012 wrong isolation level; SP013 invalid argument; 55P03 lock timeout: try
-- again.
create or replace function seapost.retention_leave_v1(p_run_id int, p_wait_milliseconds int)
returns boolean
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_run seapost.retention_run;
    v_tables text[];
    v_table text;
    v_partition text;
    v_suffix text;
    v_lockers text[];
    v_late uuid[];
    v_detached text[] := '{}';
begin
    if current_setting('transaction_isolation') <> 'read committed' then
        raise exception using errcode = 'SP012', message = 'partitions must be purged in a READ COMMITTED transaction';
    end if;
    select r.* into v_run from seapost.retention_run as r where r.run_id = p_run_id for update;
    if v_run.state = 'refused' then
        raise exception using errcode = 'SP060', message = 'cannot purge events: ' || v_run.refusal,
            detail = format('%s below %s', v_run.source_kind, seapost.retention_moment(v_run.border));
    elsif v_run.state in ('left', 'finished') then
        return true;
    elsif v_run.state is distinct from 'examined' then
        raise exception using errcode = 'SP013', message = 'the retention run has not finished examining its events',
            detail = 'run ' || p_run_id;
    end if;
    perform pg_advisory_xact_lock(hashtextextended('seapost.projection.register', 0));
    perform pg_advisory_xact_lock(hashtextextended('seapost.retention.hold', 0));
    if v_run.obligations <> seapost.retention_obligations() then
        update seapost.retention_run as r set state = 'examining' where r.run_id = p_run_id;
        return false;
    elsif not seapost.retention_keep_redeliveries(v_run) then
        return false;
    end if;

    v_tables := seapost.retention_tables(v_run.source_kind);
    v_suffix := to_char(seapost.retention_moment(v_run.border) at time zone 'UTC', '"_before_"YYYYMMDD');
    v_lockers := seapost.retention_lockers(v_run.source_kind);
    foreach v_table in array v_tables loop
        perform seapost.retention_make(v_table, v_table || v_suffix);
        perform seapost.retention_copy(v_table, v_table || v_suffix,
            array(select s.event_id from seapost.retention_stay as s where s.source_kind = v_run.source_kind
                  union select t.event_id from seapost.retention_touch as t where t.source_kind = v_run.source_kind));
    end loop;

    perform seapost.retention_lock(v_run.source_kind, v_lockers, p_wait_milliseconds);
    v_late := array(
        select distinct t.event_id from seapost.retention_touch as t where t.source_kind = v_run.source_kind);
    if cardinality(v_late) > 0 then  -- these events got new rows after they were scanned
        foreach v_table in array v_tables loop
            perform seapost.retention_copy(v_table, v_table || v_suffix, v_late);
        end loop;
    end if;
    execute format('create trigger recognise before insert on seapost.%I for each row '
        'execute function seapost.retention_recognise()',
        v_run.source_kind || v_suffix);
    foreach v_table in array v_tables loop
        for v_partition in select p.partition_name from seapost.retention_partitions(v_table) as p
            where p.high <= v_run.border loop
            perform seapost.retention_detach(v_table, v_partition);
            v_detached := v_detached || v_partition;
        end loop;
    end loop;
    for v_at in reverse cardinality(v_tables) .. 1 loop
        perform seapost.retention_attach(v_tables[v_at], v_tables[v_at] || v_suffix, null, v_run.border);
    end loop;
    perform seapost.retention_record(p_run_id, v_late, v_detached);
    return true;
end $$;
