-- Purpose: moves retained_from_sequence towards p_before: never back, never past the head, and past the cursor of a
--   subscription only with p_expire_lagging (P6-04). The stream lock excludes subscription creation; cursors only grow,
--   so they are read without a lock. `lagging` names the subscriptions that hold the watermark back or expire. Must
--   commit before anything is deleted. Cursors first pass the results that their subscriptions do not receive.
-- Locks: those of orbit.subscription_skip, then the stream row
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
    p_before := least(p_before, orbit.stream_head(v_id) + 1);
    perform orbit.subscription_skip(v_id, p_before - 1) where not p_dry_run;
    select l.retained_from_sequence into strict previous
    from orbit.event_stream_locks as l where l.namespace_id = v_id for update;
    retained_from := greatest(previous, p_before);
    select min(n.needed), coalesce(array_agg(s.name::text order by s.name), '{}') into v_held, lagging
    from orbit.event_subscriptions as s cross join lateral (select case when p_dry_run
        then (orbit.subscription_next_v1(s, p_before - 1)).sequence else s.cursor_sequence + 1 end) as n (needed)
    where s.namespace_id = v_id and s.status in ('ACTIVE', 'PAUSED')
      and s.cursor_sequence + 1 >= previous and n.needed < retained_from;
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
