-- Purpose: records the stream that a destination publishes to, and the name in its heartbeats. If `p_producer` is null,
-- they name the applications that route to the destination. In another database or server process than last time, it
-- begins a branch, because this may be a copy. A branch names the one before it; that of a new chain names the producer
-- instead, which may have lost its chain in a restore.
-- Locks: the stream_chain row.
-- Errors: SP013 invalid argument.
create or replace function seapost.stream_open_v1(p_destination text, p_stream text, p_producer text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_home constant text := concat(seapost.incarnation_identity(), ' ',
        extract(epoch from pg_postmaster_start_time()));  -- a copy of the disk has the same identity
begin
    if p_destination is null or p_stream is null then
        raise exception using errcode = 'SP013', message = 'p_destination and p_stream must not be null';
    end if;
    insert into seapost.stream_chain (destination, chain_id, stream, producer)
    values (p_destination, gen_random_uuid(), p_stream, p_producer)
    on conflict (destination) do update set stream = excluded.stream, producer = excluded.producer;
    update seapost.stream_chain as c set home = v_home, branch = json_strip_nulls(json_build_object(
        'at', seapost.archive_moment(
            greatest(seapost.clock_now(), c.head_at, c.heartbeat_at) + interval '1 microsecond'),
        'after', coalesce(c.branch ->> 'at', case when c.head_id is not null then seapost.archive_moment('epoch') end),
        'of', case when c.branch is null and c.head_id is null
            then seapost.stream_names(p_destination, p_producer) end))
    where c.destination = p_destination and c.home is distinct from v_home;
end $$;
