-- Purpose: records the settings of a process that serves these destinations. `p_occasion` is start, run or stop. A
-- start replaces the settings of the same subscriber and destinations, once their processes have ended. A running
-- process takes over the subscription's own row from one that has ended (STR-08).
-- Locks: the advisory lock "intake"; the stream_subscriber and stream_subscription rows.
-- Errors: SP013 invalid occasion; 23502 or 23503 another argument is invalid.
create or replace function seapost.stream_report_v1(
    p_stream text, p_subscriber text, p_serves text[], p_event_types text[], p_destinations text[], p_producers text[],
    p_occasion text
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
declare
    v_digest constant bytea := sha256(convert_to(row(p_event_types, p_destinations, p_producers)::text, 'UTF8'));
begin
    if (p_occasion in ('start', 'run', 'stop')) is not true then
        raise exception using errcode = 'SP013', message = 'p_occasion must be start, run or stop';
    end if;
    perform pg_advisory_xact_lock(hashtextextended('seapost.stream.intake', 0));
    update seapost.stream_subscriber as w set is_replaced = true
    where p_occasion = 'start' and (w.stream, w.subscriber) = (p_stream, p_subscriber)
      and (w.serves = '' or w.serves = any (p_serves));
    insert into seapost.stream_subscriber as w (
        seen_at, is_replaced, stream, subscriber, serves, digest, event_types, destinations, producers)
    select distinct case p_occasion when 'stop' then '-infinity' else n.at end, false, p_stream, p_subscriber, d.name,
        v_digest, p_event_types, p_destinations, p_producers
    from unnest(coalesce(nullif(p_serves, '{}'), array[''])) as d (name) cross join seapost.clock_now() as n (at)
    on conflict (stream, subscriber, serves, digest) do update
    set seen_at = excluded.seen_at, is_replaced = w.is_replaced and p_occasion <> 'start';
    update seapost.stream_subscription as s
    set subscriber = p_subscriber, event_types = nullif(p_event_types, '{}'),
        destinations = nullif(p_destinations, '{}'), producers = nullif(p_producers, '{}')
    where s.stream = p_stream and p_occasion = 'run' and not exists (
        select from seapost.stream_subscribers as w
        where w.is_running and (w.stream, w.subscriber, w.event_types, w.destinations)
            = (p_stream, s.subscriber, coalesce(s.event_types, '{}'), coalesce(s.destinations, '{}')));
end $$;
