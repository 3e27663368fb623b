-- Purpose: moves the watermark over up to 10000 results that are older than the journal period, and returns how far it
--   moved. Never expires a subscription (P6-08). A subscription of one application that is in the way gets the
--   deliveries that fit its window. They keep its own results, so the watermark can pass.
-- Locks: subscriptions that are not locked, then the stream row
-- Errors: OB026
create or replace function orbit.retention_advance_v1(p_namespace text)
returns bigint
language plpgsql
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_custom_plan
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_id text := orbit.namespace_named(p_namespace);
    v_cutoff timestamptz := (select now() - make_interval(secs => p.journal_seconds) from orbit.retention_policy as p);
    v_from bigint := (select l.retained_from_sequence from orbit.event_stream_locks as l where l.namespace_id = v_id);
    v_before bigint;
    v_subscription orbit.event_subscriptions;
begin
    select coalesce(min(e.sequence) filter (where e.created_at > v_cutoff), max(e.sequence) + 1, v_from) into v_before
    from orbit.result_events as e where e.namespace_id = v_id and e.sequence >= v_from and e.sequence < v_from + 10000;
    if v_cutoff is null or v_before = v_from then
        return 0;
    end if;
    for v_subscription in
        select * from orbit.event_subscriptions as s
        where s.namespace_id = v_id and s.status = 'ACTIVE' and s.only_application_id is not null
          and s.cursor_sequence + 1 >= v_from and s.cursor_sequence + 1 < v_before for update skip locked
    loop
        perform orbit.delivery_materialise(v_subscription, null, null, null, 1, 0, clock_timestamp(), null, null);
    end loop;
    return (select a.retained_from - a.previous
            from orbit.admin_advance_watermark_v1(p_namespace, v_before, false, false) as a);
end $$;
