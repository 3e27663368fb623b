-- Purpose: examines up to 1000 results after p_after and below the watermark. Deletes their deliveries that were
--   acknowledged p_acked_seconds ago or whose subscription is closed, then the results that have no delivery left
--   (P6-04). `reached` continues the scan and is null at its end.
-- Locks: policy row, expired subscriptions by ID, the deleted rows
-- Errors: OB026
create or replace function orbit.admin_purge_journal_v1(p_namespace text, p_after bigint, p_acked_seconds integer)
returns table (reached bigint, results bigint, deliveries bigint)
language plpgsql
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_custom_plan
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_id text := orbit.namespace_named(p_namespace);
    v_watermark bigint := (
        select l.retained_from_sequence from orbit.event_stream_locks as l where l.namespace_id = v_id);
    v_subscriptions text[];
    v_closed text[];
begin
    perform orbit.retention_begin();
    -- A claim that scanned before the watermark moved may still commit deliveries below it. Wait for it.
    perform from orbit.event_subscriptions as s
    where s.namespace_id = v_id and s.status <> 'DISABLED' and s.cursor_sequence + 1 < v_watermark
    order by s.subscription_id for update;
    select array_agg(s.subscription_id), array_agg(s.subscription_id) filter (where s.closed_at is not null)
    into v_subscriptions, v_closed from orbit.event_subscriptions as s where s.namespace_id = v_id;
    select max(b.sequence) into reached from (
        select e.sequence, sum(pg_column_size(e.snapshot_json)) over (order by e.sequence) as bytes
        from orbit.result_events as e
        where e.namespace_id = v_id and e.sequence > p_after and e.sequence < v_watermark
        order by e.sequence limit 1000) as b
    where b.bytes <= 64 << 20;  -- large results must not run into the statement timeout
    delete from orbit.event_deliveries as d
    where d.subscription_id = any (v_subscriptions) and d.event_sequence > p_after and d.event_sequence <= reached
      and (d.acked_at <= clock_timestamp() - make_interval(secs => p_acked_seconds)
           or d.subscription_id = any (v_closed));
    get diagnostics deliveries = row_count;
    delete from orbit.result_events as e
    where e.namespace_id = v_id and e.sequence > p_after and e.sequence <= reached and e.sequence not in (
        select d.event_sequence from orbit.event_deliveries as d
        where d.subscription_id = any (v_subscriptions) and d.event_sequence > p_after and d.event_sequence <= reached);
    get diagnostics results = row_count;
    return next;
end $$;
