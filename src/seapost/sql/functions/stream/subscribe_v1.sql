-- Purpose: returns where a subscription starts, as a time or -infinity. The first call stores it, and later calls
-- cannot move it. `p_start` is `beginning`, `now` or a time. Unless `p_is_joined`, `now` is not stored yet: a broker
-- without history delivers only what is published after the subscriber has joined.
-- Locks: the stream_subscription row.
-- Errors: SP013 invalid argument.
create or replace function seapost.stream_subscribe_v1(
    p_stream text, p_subscriber text, p_start text, p_grace interval, p_is_joined boolean
)
returns timestamptz
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_now constant timestamptz := seapost.clock_now();
    v_start timestamptz;
begin
    if num_nulls(p_stream, p_subscriber, p_start, p_grace, p_is_joined) > 0 then
        raise exception using errcode = 'SP013', message = 'no argument may be null';
    elsif p_start = 'now' and not p_is_joined then
        return coalesce((select s.start_at from seapost.stream_subscription as s where s.stream = p_stream), v_now);
    end if;
    v_start := case p_start when 'now' then v_now when 'beginning' then '-infinity' else p_start::timestamptz end;
    insert into seapost.stream_subscription as s (stream, subscriber, start_at, grace, created_at, checked_at)
    values (p_stream, p_subscriber, v_start, p_grace, v_now, v_now)
    on conflict (stream) do update set subscriber = excluded.subscriber, grace = excluded.grace
    returning s.start_at into v_start;
    return v_start;
end $$;
