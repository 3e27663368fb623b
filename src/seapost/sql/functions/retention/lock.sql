-- Purpose: locks a source's tables for a partition swap, without blocking other transactions for long. If a transaction
-- in `p_lockers`, which was running before the caller prepared, still holds a lock, this fails without joining the lock
-- queue. Otherwise the total wait is short, because the locks already taken are held meanwhile, and the caller retries
-- later. The commit is asynchronous. That is safe because WAL is flushed in order, so nothing durable can depend on a
-- lost swap.
-- Locks: the advisory lock "delivery set", exclusive, so that appends wait at their first step and not between tables;
-- at guard level strict, the referenced definition tables; the tables of the source, ACCESS EXCLUSIVE; all to the end
-- of the transaction.
-- Errors: 55P03 lock timeout, with the blocking transactions.
create or replace function seapost.retention_lock(p_source_kind text, p_lockers text[], p_wait_milliseconds int)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_before constant text := current_setting('lock_timeout');
    v_end constant timestamptz := clock_timestamp() + p_wait_milliseconds * interval '1 millisecond';
    v_still text[];
    v_steps text[] := '{}';
    v_step text;
begin
    select array_agg(u.locker) into v_still
    from unnest(seapost.retention_lockers(p_source_kind)) as u (locker) where u.locker = any (p_lockers);
    if v_still is not null then
        raise exception using errcode = '55P03',
            message = 'a long-running transaction holds a lock on the event tables',
            detail = array_to_string(v_still[1:5], '; ');
    end if;
    if p_source_kind = 'event' then
        v_steps := array['select pg_advisory_xact_lock(seapost.delivery_set_lock_key())'];
        if (select g.level from seapost.guard_level as g) = 'strict' then
            v_steps := v_steps || 'lock table seapost.delivery_set_version, seapost.delivery_set_member '
                'in access exclusive mode'::text;
        end if;
    end if;
    v_steps := v_steps || array(select format('lock table only seapost.%I in access exclusive mode', u.name)
        from unnest(seapost.retention_tables(p_source_kind)) with ordinality as u (name, place) order by u.place);
    foreach v_step in array v_steps loop
        perform set_config('lock_timeout', greatest(ceil(extract(epoch from v_end - clock_timestamp()) * 1000)::int, 1)
            || 'ms', true);
        execute v_step;
    end loop;
    perform set_config('lock_timeout', v_before, true);
    perform set_config('synchronous_commit', 'off', true);
end $$;
