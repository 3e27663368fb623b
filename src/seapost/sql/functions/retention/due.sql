-- Purpose: returns the upper bound of the oldest partition that is old enough to purge, or null if there is none.
-- Locks: none.
-- Errors: none.
create or replace function seapost.retention_due(p_source_kind text)
returns uuid
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select p.high
    from seapost.retention_partitions(p_source_kind) as p  -- the event table is named after the source
    where p.high > (select f.floor from seapost.source_floor as f where f.source_kind = p_source_kind)
      and p.high <= (select seapost.retention_border(seapost.clock_now() - make_interval(days => s.keep_days))
                     from seapost.retention_setting as s)
    order by p.high limit 1
$$;
