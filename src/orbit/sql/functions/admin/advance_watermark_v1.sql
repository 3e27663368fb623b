-- Purpose: moves retained_from_sequence towards p_before: never back, never past the head, and past the cursor of a
--   subscription only with p_expire_lagging (P6-04). The stream lock excludes subscription creation; cursors only grow,
--   so they are read without a lock. `lagging` names the subscriptions that hold the watermark back or expire. Must
--   commit before anything is deleted.
-- Locks: stream row
-- Errors: OB026
create or replace function orbit.admin_advance_watermark_v1(
    p_namespace text, p_before bigint, p_expire_lagging boolean, p_dry_run boolean
)
returns table (previous bigint, retained_from bigint, lagging text[])
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_id text := orbit.namespace_named(p_namespace);
    v_held bigint;
begin
    if p_before is null or p_before < 1 then
        raise exception using errcode = 'OB026', message = 'before must be at least 1';
    end if;
    select l.retained_from_sequence into strict previous
    from orbit.event_stream_locks as l where l.namespace_id = v_id for update;
    retained_from := greatest(previous, least(p_before, orbit.stream_head(v_id) + 1));
    select min(s.cursor_sequence) + 1, coalesce(array_agg(s.name::text order by s.name), '{}') into v_held, lagging
    from orbit.event_subscriptions as s
    where s.namespace_id = v_id and s.status in ('ACTIVE', 'PAUSED')
      and s.cursor_sequence + 1 >= previous and s.cursor_sequence + 1 < retained_from;
    if p_expire_lagging is not true then
        retained_from := least(retained_from, v_held);
    end if;
    if retained_from > previous and not p_dry_run then
        update orbit.event_stream_locks as l set retained_from_sequence = retained_from, updated_at = clock_timestamp()
        where l.namespace_id = v_id;
        perform orbit.audit_write(v_id, null, 'event.journal.trimmed', 'namespace', v_id, json_build_object(
            'retained_from_sequence', retained_from, 'expired', case when p_expire_lagging then lagging else '{}' end));
    end if;
    return next;
end $$;
