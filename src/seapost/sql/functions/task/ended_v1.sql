-- Purpose: by task, a queue's jobs that have succeeded since the full hour `p_since`, with the histogram of their
-- durations, and those that were quarantined or retired since then and still are. The latter two count only the newest
-- 100,000 each; with `is_capped`, they are lower bounds. It reads no job that a heartbeat has counted (TSK-39).
-- Locks: none.
-- Errors: none.
create or replace function seapost.task_ended_v1(p_destination text, p_since timestamptz)
returns table (
    aggregate_kind text, succeeded bigint, enqueued_from timestamptz, durations jsonb, quarantined bigint,
    retired bigint, is_capped boolean
)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set plan_cache_mode = force_custom_plan
set jit = off
as $$
#variable_conflict use_column
declare
    v_new constant uuid[] := array(
        select unnest(s.event_ids) from seapost.task_success as s
        where s.destination = p_destination and s.acknowledged_at >= p_since);
    v_quarantined constant uuid[] := array(
        select q.event_id from seapost.outbox_quarantine as q
        where q.destination = p_destination and q.quarantined_at >= p_since
        order by q.quarantined_at desc limit 100000);
    v_retired constant uuid[] := array(
        select g.event_id from seapost.delivery_retired as g
        where g.destination = p_destination and g.retired_at >= p_since order by g.retired_at desc limit 100000);
begin
    return query
    with hours as materialized (
        select h.* from seapost.task_hour as h where h.hour_at >= p_since and h.destination = p_destination),
    buckets as (
        select h.aggregate_kind, b.key, sum(b.value::bigint) as runs
        from hours as h cross join jsonb_each(h.durations) as b group by 1, 2),
    parts (kind, succeeded, enqueued_from, quarantined, retired) as (
        select h.aggregate_kind, h.succeeded, h.enqueued_from, 0::bigint, 0::bigint from hours as h
        union all
        select k.aggregate_kind, k.jobs, k.enqueued_from, 0, 0 from seapost.task_kinds(v_new) as k
        union all
        select k.aggregate_kind, 0, null, k.jobs, 0 from seapost.task_kinds(v_quarantined) as k
        union all
        select k.aggregate_kind, 0, null, 0, k.jobs from seapost.task_kinds(v_retired) as k)
    select p.kind::text, sum(p.succeeded)::bigint, min(p.enqueued_from), coalesce(d.histogram, '{}'),
        sum(p.quarantined)::bigint, sum(p.retired)::bigint,
        greatest(cardinality(v_quarantined), cardinality(v_retired)) = 100000
    from parts as p
    left join (select b.aggregate_kind, jsonb_object_agg(b.key, b.runs) as histogram from buckets as b group by 1) as d
        on d.aggregate_kind = p.kind
    group by p.kind, d.histogram;
end $$;
