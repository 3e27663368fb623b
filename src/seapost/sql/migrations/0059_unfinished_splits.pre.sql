-- Purpose: drops the constraints that an unfinished split of an earlier release left, which refuse later events (F71).
-- Without any, it takes no lock. The functions are those of the release that made the constraints.

do $$
declare
    v_before constant text := current_setting('synchronous_commit');
    v_kind text;
begin
    for v_kind in
        select distinct p.relname from pg_constraint as c join pg_class as p on p.oid = pg_partition_root(c.conrelid)
        where p.relnamespace = 'seapost'::regnamespace and p.relname in ('event', 'accepted_event')
          and c.conname ~ '^ends_[0-9a-f]{12}$'
    loop
        perform seapost.retention_lock(v_kind, '{}', 900);  -- below deadlock_timeout, so no append is aborted
        perform seapost.retention_unmark(v_kind);
    end loop;
    perform set_config('synchronous_commit', v_before, true);
end $$;
