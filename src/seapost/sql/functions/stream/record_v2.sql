-- Purpose: adds manifests to a destination's chain, and queues them for the broker. Each element of `p_events` is the
-- JSON array of one manifest. Call it after the broker has confirmed the events and before acknowledging them: every
-- acknowledged event is then listed, and an ordered destination lists each key's events in order. The last two
-- arguments come from stream_purposes_v1. The first manifest of a renamed destination follows the former name's last.
-- Instead of an array, stream_record_cancellations passes an object with the member `cancelled`.
-- Locks: the stream_chain row.
-- Errors: SP013 invalid argument.
create or replace function seapost.stream_record_v2(
    p_destination text, p_events json[], p_is_replay boolean, p_subscriber text
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_chain seapost.stream_chain;
    v_events json;
    v_cancelled json;
    v_id uuid;
    v_at timestamptz;
    v_ordered constant boolean := exists (
        select from seapost.destination_setting as s where s.destination = p_destination and s.ordered);
begin
    if p_destination is null or p_events is null then
        raise exception using errcode = 'SP013', message = 'p_destination and p_events must not be null';
    end if;
    insert into seapost.stream_chain (destination, chain_id) values (p_destination, gen_random_uuid())
    on conflict do nothing;
    select c.* into v_chain from seapost.stream_chain as c where c.destination = p_destination for update;
    if v_chain.head_id is null then
        select c.head_id, c.head_at into v_chain.head_id, v_chain.head_at from seapost.stream_chain as c
        where c.destination = any (seapost.stream_chains(p_destination)) order by c.head_at desc nulls last limit 1;
    end if;
    foreach v_events in array p_events loop
        v_cancelled := v_events -> 'cancelled';
        if v_cancelled is not null then
            v_events := '[]';
        elsif (json_array_length(v_events) between 1 and 1000) is not true then
            raise exception using errcode = 'SP013', message = 'a manifest must list 1 to 1000 events';
        end if;
        v_id := gen_random_uuid();
        v_at := greatest(seapost.clock_now(), v_chain.head_at + interval '1 microsecond');
        insert into seapost.stream_manifest (destination, recorded_at, event_count, body)
        values (p_destination, v_at, json_array_length(v_events), json_build_object(
            'chain', v_chain.chain_id, 'id', v_id, 'at', seapost.archive_moment(v_at), 'previous', v_chain.head_id,
            'previousAt', seapost.archive_moment(v_chain.head_at), 'ordered', v_ordered, 'replayed', p_is_replay,
            'for', p_subscriber, 'branch', v_chain.branch, 'cancelled', v_cancelled, 'events', v_events));
        insert into seapost.stream_unsent (destination, recorded_at, due_at) values (p_destination, v_at, '-infinity');
        v_chain.head_id := v_id;
        v_chain.head_at := v_at;
    end loop;
    update seapost.stream_chain as c set head_id = v_chain.head_id, head_at = v_chain.head_at
    where c.destination = p_destination;
end $$;
