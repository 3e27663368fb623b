-- Purpose: records the stream that a destination publishes to, and the name in its heartbeats. If `p_producer` is null,
-- they name the applications that route to the destination.
-- Locks: the stream_chain row.
-- Errors: SP013 invalid argument.
create or replace function seapost.stream_open_v1(p_destination text, p_stream text, p_producer text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if p_destination is null or p_stream is null then
        raise exception using errcode = 'SP013', message = 'p_destination and p_stream must not be null';
    end if;
    insert into seapost.stream_chain (destination, chain_id, stream, producer)
    values (p_destination, gen_random_uuid(), p_stream, p_producer)
    on conflict (destination) do update set stream = excluded.stream, producer = excluded.producer;
end $$;
