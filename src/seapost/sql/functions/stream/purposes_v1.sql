-- Purpose: those of a publisher's leased events that are not simply published for the first time. `is_echo`: it came
-- from this stream, and must not go back. The others are replays. For a republication, `subscriber` is the one that it
-- is for, or `*`.
-- Locks: none.
-- Errors: none.
create or replace function seapost.stream_purposes_v1(p_destination text, p_stream text, p_event_ids uuid[])
returns table (event_id uuid, is_echo boolean, subscriber text)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
begin
    return query
    select u.event_id, o.is_echo, r.subscriber
    from unnest(p_event_ids) as u (event_id)
    cross join lateral (select exists (
        select from seapost.stream_mark as m
        where m.event_id = u.event_id and m.stream = p_stream and m.mark = 'origin' offset 0) offset 0) as o (is_echo)
    left join lateral (
        select true as is_replay, a.subscriber
        from seapost.delivery_generation as g join seapost.redelivery_job as j on j.job_id = g.job_id
        left join seapost.stream_republication as a on a.idempotency_key = j.idempotency_key
        where g.destination = p_destination and g.event_id = u.event_id and g.outcome is null and j.kind = 'replay'
        limit 1) as r on true
    where o.is_echo or r.is_replay;
end $$;
