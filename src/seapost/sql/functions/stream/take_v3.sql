-- Purpose: stores a batch of a stream's messages, and appends what has become releasable to the outbox. Idempotent;
-- acknowledge the batch to the broker after the commit. The caller has checked signatures and formats. `p_manifests`
-- includes heartbeats. `p_lag` is null if the broker cannot be read. Returns `full` if the caller must fetch nothing
-- until a later call returns otherwise, `more` if it should call again at once, and otherwise `idle`.
-- `p_offered` are the events that were republished for all subscribers. Intake has read all that the broker had
-- `p_behind` ago; null if it cannot tell. A message is overdue once `checked_at` is a grace past its announcement, so
-- that time stays within half a grace of what intake has read. The other half lets a manifest follow its events.
-- Locks: the advisory lock "intake", because streams can share keys; the stream_subscription row; the advisory lock
-- "delivery set", shared; those of stream_release.
-- Errors: SP001 no active delivery set, SP012 wrong isolation level, SP013 invalid argument.
create or replace function seapost.stream_take_v3(
    p_stream text, p_event_ids uuid[], p_kinds text[], p_envelopes bytea[], p_manifests bytea[],
    p_rejected bytea[], p_reasons text[], p_headers text[], p_lag bigint, p_backlog_max int, p_offered uuid[],
    p_behind interval
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
declare
    v_subscription seapost.stream_subscription;
    v_first uuid;
    v_horizon uuid;
    v_routes bytea;
    v_kinds record;
    v_withheld text[];  -- from every type; null if no route is withheld
    v_manifest bytea;
    v_document jsonb;
    v_links int := 0;
    v_result text;
    v_now timestamptz;
    v_fetched_at timestamptz;
begin
    if current_setting('transaction_isolation') <> 'read committed' then
        raise exception using errcode = 'SP012', message = 'intake must run in a READ COMMITTED transaction';
    end if;
    perform pg_advisory_xact_lock(hashtextextended('seapost.stream.intake', 0));
    select s.* into v_subscription from seapost.stream_subscription as s where s.stream = p_stream for update;
    if not found or p_manifests is null or (p_backlog_max > 0
        and cardinality(p_event_ids) = all (array[cardinality(p_kinds), cardinality(p_envelopes)])
        and cardinality(p_rejected) = all (array[cardinality(p_reasons), cardinality(p_headers)])) is not true then
        raise exception using errcode = 'SP013',
            message = 'the subscription must exist, p_backlog_max must be positive, and array lengths must match';
    end if;
    perform pg_advisory_xact_lock_shared(seapost.delivery_set_lock_key());
    select array_agg(k.name) filter (where k.is_routed) as names,
        array_agg(k.kind) filter (where k.is_routed) as routed,
        coalesce(array_agg(k.kind) filter (where not k.is_routed), '{}') as ignored,
        coalesce(array_agg(k.kind) filter (where k.is_ordered), '{}') as ordered
    into v_kinds from (select * from seapost.stream_kinds order by kind) as k;
    if v_kinds.routed is null then  -- every event would be skipped
        raise exception using errcode = 'SP001',
            message = 'a subscriber needs a route in its own database';
    elsif v_subscription.event_types is not null or v_subscription.destinations is not null then
        v_kinds.names := seapost.stream_scope(v_subscription);
    end if;
    v_kinds.names := array(
        select unnest(v_kinds.names) except select d.name from seapost.stream_dropped as d order by 1);
    if (v_subscription.event_types is not null or v_subscription.destinations is not null)
       and exists (select from seapost.stream_routes as r where r.stream = p_stream and r.is_withheld) then
        v_withheld := array(select r.destination from seapost.stream_routes as r where r.stream = p_stream
                            group by 1 having bool_and(r.is_withheld) order by 1);
        v_kinds.ordered := array(
            select k.kind from seapost.stream_kinds as k
            where k.is_ordered and (not k.destinations && v_withheld or k.kind in (
                select r.kind from seapost.stream_routes as r
                left join seapost.destination_setting as d on d.destination = r.destination
                where r.stream = p_stream and not r.is_withheld and (d.ordered or r.is_projection))) order by 1);
    end if;
    v_routes := sha256(convert_to(v_kinds::text, 'UTF8'));
    if v_routes is distinct from v_subscription.routes_digest then
        perform seapost.stream_drop_events(p_stream, v_kinds.names, v_kinds.ignored);  -- their routes are gone
        update seapost.stream_event as e set is_blocked = not e.is_blocked
        where e.envelope is not null and e.is_blocked = (e.kind = any (v_kinds.routed));
    end if;
    v_first := seapost.archive_border(greatest(v_subscription.start_at, 'epoch'));
    v_horizon := coalesce((select h.event_id from seapost.outbox_horizon as h), '00000000-0000-0000-0000-000000000000');
    if exists (select from seapost.stream_rejection as r where r.stream = p_stream) then
        delete from seapost.stream_rejection as r
        where r.stream = p_stream and r.reason = 'signature' and r.digest = any (array(
            select sha256(u.body) from unnest(p_envelopes || p_manifests) as u (body)));
    end if;
    insert into seapost.stream_rejection (received_at, stream, reason, headers, body, digest)
    select seapost.clock_now(), p_stream, u.reason, u.headers, u.body, sha256(u.body)
    from unnest(p_rejected, p_reasons, p_headers) as u (body, reason, headers)
    on conflict do nothing;
    perform seapost.stream_stage(p_stream, v_first, v_horizon, v_kinds.names, v_kinds.ignored, v_kinds.routed,
        v_kinds.ordered, p_event_ids, p_kinds, p_envelopes, p_offered);
    perform seapost.stream_note_skipped(v_kinds.names, v_kinds.ignored, p_kinds, p_envelopes);
    foreach v_manifest in array p_manifests loop
        v_document := convert_from(v_manifest, 'UTF8')::jsonb;
        v_document := v_document || jsonb_build_object('chain', seapost.stream_trace(p_stream, v_document));
        perform seapost.stream_note(v_subscription, v_document);
        if v_document ->> 'id' is not null then
            perform seapost.stream_note_cancelled(p_stream, v_document);
            perform seapost.stream_reread(v_subscription, v_document, v_first, v_kinds.names, v_kinds.ignored);
        end if;
    end loop;
    while v_links < 100
        and seapost.stream_link_next(v_subscription, v_first, v_horizon,
            v_kinds.names, v_kinds.ignored, v_kinds.ordered) loop
        v_links := v_links + 1;
    end loop;
    v_result := seapost.stream_release(p_stream, v_horizon, v_kinds.routed, v_kinds.ordered, v_withheld, p_backlog_max);
    if exists (select from seapost.stream_rejection as r where r.stream = p_stream offset 9999) then
        v_result := 'full';
    elsif v_result = 'idle' and v_links = 100 then
        v_result := 'more';
    end if;
    v_now := seapost.clock_now();
    v_fetched_at := case when v_result <> 'full' and p_lag is not null then v_now end;
    update seapost.stream_subscription as s
    set lag = p_lag, routes_digest = v_routes, paused_at = case when v_result = 'full' then v_now end,
        fetched_at = coalesce(v_fetched_at, s.fetched_at),
        checked_at = least(v_now, greatest(s.checked_at, v_fetched_at - p_behind + s.grace / 2))
    where s.stream = p_stream;
    return v_result;
end $$;
