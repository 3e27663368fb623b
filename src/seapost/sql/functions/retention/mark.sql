-- Purpose: one step towards splitting a last partition that is too big to be read under a lock: a check constraint that says
-- where it will end, first unproven, then proven while everybody goes on. True when all partitions are proven. Until the split,
-- identifiers from beyond the border are refused: they lie at least a day ahead, and a run that was killed here is finished, or
-- undone, by the next one.
-- Locks: as retention_lock, for a moment; then SHARE UPDATE EXCLUSIVE on the partition that is read.
-- Errors: SP061 a stored identifier lies beyond the border, or guard level strict; 55P03 a lock was not free in time: try again.
create or replace function seapost.retention_mark(p_source_kind text, p_border uuid, p_wait_milliseconds int)
returns boolean
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
declare
    v_name constant text := 'ends_' || left(replace(p_border::text, '-', ''), 12);
    v_table text;
    v_last record;
    v_proven boolean;
    v_beyond uuid;
begin
    if (select g.level from seapost.guard_level as g) = 'strict' and p_source_kind = 'event' then
        raise exception using errcode = 'SP061', message = 'the last partition is too big to be split at guard level strict',
            detail = 'during low traffic, run `seapost migrate --guards lean`, create the partitions, then restore `--guards strict`';
    end if;
    select c.convalidated into v_proven from pg_constraint as c
    where c.conname = v_name and c.conrelid = (select format('seapost.%I', p.partition_name)::regclass
        from seapost.retention_partitions(p_source_kind) as p where p.high is null);
    if not found then
        perform seapost.retention_lock(p_source_kind, '{}', p_wait_milliseconds);
        perform seapost.retention_unmark(p_source_kind);  -- of a split that was begun long ago
        execute format('select s.event_id from seapost.%I as s where s.event_id >= $1 order by s.event_id limit 1', p_source_kind)
            into v_beyond using p_border;
        if v_beyond is not null then
            raise exception using errcode = 'SP061', message = 'an event ID with a future timestamp prevents creating a partition',
                detail = format('event %s, %s; check the clock of its producer', v_beyond, seapost.retention_moment(v_beyond));
        end if;
    end if;
    foreach v_table in array seapost.retention_tables(p_source_kind) loop
        select p.partition_name, p.low into v_last from seapost.retention_partitions(v_table) as p where p.high is null;
        if v_proven is null then
            execute format('alter table seapost.%I add constraint %I check (event_id < %L and event_id >= %L) not valid',
                v_last.partition_name, v_name, p_border, coalesce(v_last.low, '00000000-0000-0000-0000-000000000000'));
        elsif exists (select from pg_constraint as c where c.conname = v_name and not c.convalidated
                        and c.conrelid = format('seapost.%I', v_last.partition_name)::regclass) then
            execute format('alter table seapost.%I validate constraint %I', v_last.partition_name, v_name);
            return false;
        end if;
    end loop;
    return v_proven is not null;
end $$;
