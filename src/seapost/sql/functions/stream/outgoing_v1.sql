-- Purpose: removes the manifests in `p_sent` from the queue, and leases up to 100 others for five seconds. If no
-- process has done so within `p_heartbeat`, it also returns a heartbeat, which has no `recorded_at` and names the head
-- of the chain. It does the same for the chains of the destination's former names.
-- Locks: the stream_unsent rows; the stream_chain row, for a heartbeat; those of stream_record_cancellations.
-- Errors: SP013 invalid argument; as database_check_stream.
create or replace function seapost.stream_outgoing_v1(p_destination text, p_sent timestamptz[], p_heartbeat interval)
returns table (recorded_at timestamptz, body text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
#variable_conflict use_column
declare
    v_now constant timestamptz := seapost.clock_now();
    v_chains constant text[] := seapost.stream_chains(p_destination);
begin
    if p_destination is null or p_heartbeat is null then
        raise exception using errcode = 'SP013', message = 'p_destination and p_heartbeat must not be null';
    end if;
    perform seapost.database_check_stream(null, null, p_destination);
    -- A row that stream_resend_v2 has queued again since it was leased stays.
    delete from seapost.stream_unsent as u
    where u.destination = any (v_chains) and u.recorded_at = any (p_sent) and u.due_at > '-infinity';
    perform seapost.stream_record_cancellations(p_destination);
    return query
    with leased as (
        update seapost.stream_unsent as u set due_at = v_now + interval '5 seconds'
        where u.ctid = any (array(
            select d.ctid from unnest(v_chains) as c (destination)
            cross join lateral (
                select d.ctid, d.recorded_at from seapost.stream_unsent as d
                where d.destination = c.destination and d.due_at <= v_now
                order by d.recorded_at limit 100 for update skip locked) as d
            order by d.recorded_at limit 100))
        returning u.destination, u.recorded_at, u.subscriber)
    select l.recorded_at, coalesce(left(m.body, -1) || ', "resentFor" : ' || to_json(l.subscriber) || '}', m.body)
    from leased as l
    cross join lateral (select m.body from seapost.stream_manifest as m
                        where m.destination = l.destination and m.recorded_at = l.recorded_at offset 0) as m
    order by l.recorded_at;
    insert into seapost.stream_chain (destination, chain_id) values (p_destination, gen_random_uuid())
    on conflict do nothing;
    return query
    update seapost.stream_chain as c set heartbeat_at = v_now
    where c.destination = any (v_chains) and c.heartbeat_at not between v_now - p_heartbeat and v_now + p_heartbeat
    returning null::timestamptz, json_build_object(
        'chain', c.chain_id, 'previous', c.head_id, 'previousAt', seapost.archive_moment(c.head_at),
        'owedFrom', seapost.stream_owed_from(v_chains, v_now),
        'former', c.destination <> p_destination, 'producers', seapost.stream_names(c.destination, c.producer),
        'sentAt', seapost.archive_moment(v_now), 'branch', c.branch,
        'isOrdered', exists (
            select from seapost.destination_setting as s where s.destination = p_destination and s.ordered),
        'upstream', seapost.stream_upstream(c.destination, c.stream))::text;
end $$;
