-- Purpose: records what the broker knew of a subscriber with the start `now` before this database first joined it, and
-- returns whether the start is unknown, in which case intake must not begin. Only the first call counts, so call it
-- before joining. If `p_is_known`, the database was restored from before that start, or replaced; `p_start_at` is then
-- the original start, if the broker has kept it.
-- Locks: the advisory lock "intake"; the stream_subscription and stream_start rows.
-- Errors: SP013 invalid argument.
create or replace function seapost.stream_begin_v1(
    p_stream text, p_subscriber text, p_is_known boolean, p_start_at timestamptz
)
returns boolean
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_is_lost constant boolean := p_is_known and not exists (
        select from seapost.stream_subscription as s
        where s.stream = p_stream and (s.routes_digest is not null or s.checked_at > s.created_at));
begin
    if num_nulls(p_stream, p_subscriber, p_is_known) > 0 then
        raise exception using errcode = 'SP013', message = 'only p_start_at may be null';
    end if;
    perform pg_advisory_xact_lock(hashtextextended('seapost.stream.intake', 0));
    insert into seapost.stream_start as b (stream, subscriber, is_unknown)
    values (p_stream, p_subscriber, v_is_lost and p_start_at is null)
    on conflict (stream) do update set subscriber = excluded.subscriber, is_unknown = excluded.is_unknown
    where b.is_unknown and b.subscriber <> excluded.subscriber;
    if found and v_is_lost then
        update seapost.stream_subscription as s set start_at = p_start_at
        where s.stream = p_stream and p_start_at < s.start_at;
    end if;
    return (select b.is_unknown from seapost.stream_start as b where b.stream = p_stream);
end $$;
