-- Purpose: performs one step of preparing to split a last partition that is too large to scan under a lock. It adds a
-- NOT VALID check constraint, and later validates it without blocking writes. Returns true when all partitions are
-- validated. The constraint refuses no row (see retention_fits), so it can stay until another run finishes or drops it.
-- Locks: as retention_lock, briefly; then SHARE UPDATE EXCLUSIVE on the partition being validated.
-- Errors: SP061 a stored event ID is beyond the bound, or the guard level is strict; 55P03 lock timeout: try again.
create or replace function seapost.retention_mark(p_source_kind text, p_border uuid, p_wait_milliseconds int)
returns boolean
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
declare
    v_name constant text := 'split_' || left(replace(p_border::text, '-', ''), 12);
    v_table text;
    v_last record;
    v_proven boolean;
    v_beyond constant uuid := (seapost.retention_beyond(p_source_kind, p_border, 1))[1];
begin
    if (select g.level from seapost.guard_level as g) = 'strict' and p_source_kind = 'event' then
        raise exception using errcode = 'SP061',
            message = 'the last partition is too big to be split at guard level strict',
            detail = 'during low traffic, run `seapost migrate --guards lean`, create the partitions, '
                'then restore `--guards strict`';
    end if;
    if v_beyond is not null then  -- the split would move all such events under its lock
        raise exception using errcode = 'SP061',
            message = 'an event ID with a future timestamp prevents creating a partition',
            detail = format('event %s, %s; check the clock of its producer', v_beyond,
                seapost.retention_moment(v_beyond));
    end if;
    select c.convalidated into v_proven from pg_constraint as c
    where c.conname = v_name and c.conrelid = (select format('seapost.%I', p.partition_name)::regclass
        from seapost.retention_partitions(p_source_kind) as p where p.high is null);
    if not found then
        perform seapost.retention_lock(p_source_kind, '{}', p_wait_milliseconds);
        perform seapost.retention_unmark(p_source_kind);  -- abandon an outdated split
    end if;
    foreach v_table in array seapost.retention_tables(p_source_kind) loop
        select p.partition_name, p.low into v_last from seapost.retention_partitions(v_table) as p where p.high is null;
        if v_proven is null then
            execute format('alter table seapost.%I add constraint %I '
                'check (seapost.retention_fits(event_id, %L) and event_id >= %L) not valid',
                v_last.partition_name, v_name, p_border, coalesce(v_last.low, '00000000-0000-0000-0000-000000000000'));
        elsif exists (select from pg_constraint as c where c.conname = v_name and not c.convalidated
                        and c.conrelid = format('seapost.%I', v_last.partition_name)::regclass) then
            execute format('alter table seapost.%I validate constraint %I', v_last.partition_name, v_name);
            return false;
        end if;
    end loop;
    return v_proven is not null;
end $$;
