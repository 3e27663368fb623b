-- Purpose: performs one step of creating upcoming partitions by splitting the last one. Returns true when there are
-- enough. The last partition is unbounded, so appends never fail for lack of a partition (F71).
-- Locks: as retention_lock.
-- Errors: SP013 invalid argument; SP061 the partition cannot be split; 55P03 lock timeout: try again.
create or replace function seapost.retention_extend_v1(p_source_kind text, p_wait_milliseconds int)
returns boolean
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_tables constant text[] := seapost.retention_tables(p_source_kind);
    v_border constant uuid := seapost.retention_next_border(p_source_kind);
    v_suffix constant text := to_char(seapost.retention_moment(v_border) at time zone 'UTC', '"_from_"YYYYMMDD');
    v_lockers constant text[] := seapost.retention_lockers(p_source_kind);
    v_last text[] := '{}';
    v_lows uuid[] := '{}';
    v_partition record;
    v_is_big boolean := false;
    v_beyond uuid[];
begin
    if v_border is null then
        if exists (select from pg_constraint as c
                   where c.connamespace = 'seapost'::regnamespace and c.conname ~ '^(split|ends)_[0-9a-f]{12}$') then
            perform seapost.retention_lock(p_source_kind, v_lockers, p_wait_milliseconds);
            perform seapost.retention_unmark(p_source_kind);  -- abandon an unfinished split
        end if;
        return true;
    end if;
    for v_at in 1 .. cardinality(v_tables) loop
        select p.* into v_partition from seapost.retention_partitions(v_tables[v_at]) as p where p.high is null;
        v_last := v_last || v_partition.partition_name;
        v_lows := v_lows || v_partition.low;
        v_is_big := v_is_big or v_partition.size_bytes > seapost.retention_small_bytes();
    end loop;
    if v_is_big and not seapost.retention_mark(p_source_kind, v_border, p_wait_milliseconds) then
        return false;
    end if;
    for v_at in 1 .. cardinality(v_tables) loop
        perform seapost.retention_make(v_tables[v_at], v_tables[v_at] || v_suffix);
    end loop;
    perform seapost.retention_lock(p_source_kind, v_lockers, p_wait_milliseconds);
    v_beyond := seapost.retention_beyond(p_source_kind, v_border, null);
    for v_at in 1 .. cardinality(v_tables) loop
        perform seapost.retention_copy(v_tables[v_at], v_tables[v_at] || v_suffix, v_beyond);
    end loop;
    for v_at in 1 .. cardinality(v_tables) loop
        perform seapost.retention_detach(v_tables[v_at], v_last[v_at]);
        execute format('delete from seapost.%I as s where s.event_id = any ($1)', v_last[v_at]) using v_beyond;
    end loop;
    -- No row is beyond the bound now, so ATTACH need not scan. An older snapshot may have missed one.
    if v_is_big and current_setting('transaction_isolation') = 'read committed' then
        perform set_config('seapost.attaching', 'on', true);
    end if;
    for v_at in reverse cardinality(v_tables) .. 1 loop
        perform seapost.retention_attach(v_tables[v_at], v_last[v_at], v_lows[v_at], v_border);
        perform seapost.retention_attach(v_tables[v_at], v_tables[v_at] || v_suffix, v_border, null);
    end loop;
    perform set_config('seapost.attaching', '', true);
    perform seapost.retention_unmark(p_source_kind);
    return false;
end $$;
