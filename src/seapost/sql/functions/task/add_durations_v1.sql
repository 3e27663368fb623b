-- Purpose: adds the durations that a worker has measured since its last heartbeat to the current hour. `p_durations`
-- has a histogram for each aggregate kind, as in {"send": {"23": 5}} (TSK-39).
-- Locks: the advisory lock "task hours" of the destination; its task_hour rows.
-- Errors: 22023 or 22P02 `p_durations` has another form.
create or replace function seapost.task_add_durations_v1(p_destination text, p_durations jsonb)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if p_durations is null then
        return;
    end if;
    perform pg_advisory_xact_lock(hashtextextended('seapost.task_hour/' || p_destination, 0));
    insert into seapost.task_hour as h (hour_at, destination, aggregate_kind, durations)
    select date_trunc('hour', seapost.clock_now(), 'UTC'), p_destination, t.key,
        jsonb_object_agg(b.key::smallint, b.value::bigint)
    from jsonb_each(p_durations) as t cross join jsonb_each(t.value) as b
    group by t.key
    on conflict (hour_at, destination, aggregate_kind) do update
    set durations = h.durations || (
        select jsonb_object_agg(n.key, n.value::bigint + coalesce((h.durations -> n.key)::bigint, 0))
        from jsonb_each(excluded.durations) as n);
end $$;
