-- Purpose: stores what a subscription takes and whom it expects; an empty array is no restriction. Returns its
-- `ambiguous_types`.
-- Locks: the stream_subscription row.
-- Errors: SP013 there is no such subscription.
create or replace function seapost.stream_configure_v1(
    p_stream text, p_event_types text[], p_destinations text[], p_producers text[]
)
returns text[]
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    update seapost.stream_subscription as s
    set event_types = nullif(p_event_types, '{}'), destinations = nullif(p_destinations, '{}'),
        producers = nullif(p_producers, '{}'), capacity = 0
    where s.stream = p_stream;
    if not found then
        raise exception using errcode = 'SP013', message = format('this database has no subscription to %s', p_stream);
    end if;
    return (select s.ambiguous_types from seapost.stream_subscriptions as s where s.stream = p_stream);
end $$;
