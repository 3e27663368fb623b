-- Purpose: returns the lower bound of a source's next partition, or null if enough future partitions exist. The bound
-- is a multiple of the partition length, above the last bound, and at least a day ahead, so that concurrent appends
-- stay below it.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_next_border(p_source_kind text)
returns uuid
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select seapost.retention_border(to_timestamp((floor(greatest(
        extract(epoch from seapost.clock_now()) + 86400, max(extract(epoch from seapost.retention_moment(p.low))))
        / (s.partition_days * 86400)) + 1) * s.partition_days * 86400))
    from seapost.retention_setting as s
    left join seapost.retention_partitions(p_source_kind) as p on true
    group by s.partition_days, s.ahead_count
    having count(*) filter (where p.low > seapost.retention_border(seapost.clock_now())) < s.ahead_count
$$;
