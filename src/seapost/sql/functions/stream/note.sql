-- Purpose: stores a manifest or a heartbeat, and records its predecessor as missing if that is owed and unknown.
-- Manifests are matched by ID, never by position, so a restored producer's new ones cannot stand in for lost ones.
-- One that was sent again for another subscriber, or has been pruned, is ignored. No heartbeats are expected from the
-- chain of a renamed destination.
-- Locks: the caller holds the advisory lock "intake".
-- Errors: none.
create or replace function seapost.stream_note(p_subscription seapost.stream_subscription, p_document jsonb)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_now constant timestamptz := seapost.clock_now();
    v_stream constant text := p_subscription.stream;
    v_chain constant uuid := p_document ->> 'chain';
    v_id constant uuid := p_document ->> 'id';
    v_previous constant uuid := p_document ->> 'previous';
    v_previous_at constant timestamptz := p_document ->> 'previousAt';
    v_floor timestamptz;
    v_own seapost.stream_link;
    v_before text;
begin
    if p_document ? 'resentFor' and p_document ->> 'resentFor' <> all (seapost.stream_addressees(p_subscription)) then
        return;
    end if;
    perform seapost.stream_confirm(p_subscription, p_document);
    insert into seapost.stream_source as c (stream, chain_id, floor_at, heard_at, names, is_former, upstream)
    values (v_stream, v_chain, p_subscription.start_at, case when not p_document @> '{"former": true}' then v_now end,
        array(select jsonb_array_elements_text(nullif(p_document -> 'producers', 'null'))),
        p_document @> '{"former": true}', coalesce(p_document -> 'upstream', '[]'))
    on conflict (stream, chain_id) do update
    set heard_at = excluded.heard_at, names = coalesce(nullif(excluded.names, '{}'), c.names),
        upstream = coalesce(p_document -> 'upstream', c.upstream),
        is_unordered = c.is_unordered and not p_document @> '{"isOrdered": true}',
        is_former = case when p_document ? 'former' then excluded.is_former else c.is_former end  -- only heartbeats say
    returning c.floor_at into v_floor;
    select l.* into v_own from seapost.stream_link as l where l.manifest_id = v_id and l.stream = v_stream;
    if v_own.state <> 'missing' or v_own.state is null and v_floor > p_subscription.start_at
        and (p_document ->> 'at')::timestamptz < v_floor then
        return;
    end if;
    select l.state into v_before from seapost.stream_link as l where l.manifest_id = v_previous and l.stream = v_stream;
    if v_before is null and v_previous_at >= v_floor then
        v_before := 'missing';  -- for as long as its successor was, so that a partial repair does not clear the alarm
        insert into seapost.stream_link (manifest_id, chain_id, recorded_at, noticed_at, stream, state)
        values (v_previous, v_chain, v_previous_at, coalesce(v_own.noticed_at, v_now), v_stream, 'missing');
    end if;
    if v_id is null then
        update seapost.stream_source as c set owed_from = (p_document ->> 'owedFrom')::uuid
        where c.stream = v_stream and c.chain_id = v_chain and coalesce(v_before = 'linked', true)
          and p_document ->> 'owedFrom' ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$';
        perform seapost.stream_prune(v_stream, v_chain);
        return;
    end if;
    insert into seapost.stream_link (manifest_id, chain_id, previous_id, recorded_at, noticed_at, stream, state,
        document)
    values (v_id, v_chain, v_previous, (p_document ->> 'at')::timestamptz, v_now, v_stream,
        case when v_before <> 'linked' then 'waiting' else 'ready' end, p_document)
    on conflict (manifest_id, stream) do update
    set chain_id = excluded.chain_id, previous_id = excluded.previous_id, state = excluded.state,
        document = excluded.document;
end $$;
