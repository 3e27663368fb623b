-- Purpose: like outbox_append_prepared_v2, but faster if the client passes the header fields of envelopes that all have
-- one event type and schema version. `p_headers` is null, or UTF-8 text with one line for each envelope, in the order
-- of their event IDs: the event ID, occurredAt and the aggregate's revision, kind and ID, separated by tabs. Guard
-- level strict compares these with the envelope, and audit_places does at either level. Headers are ignored if
-- `p_not_before` is not null, as it must be for bit 4 of `p_generated`.
-- Locks: those of outbox_append_prepared_v2.
-- Errors: those of outbox_append_prepared_v2.
create or replace function seapost.outbox_append_prepared_v3(
    p_envelopes bytea[], p_generated int[], p_not_before timestamptz[], p_event_type text, p_schema_version text,
    p_headers bytea
)
returns int
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
as $$
declare
    v_route seapost.append_route;
    v_header text[];
    v_event record;
    v_tenant_hash int;
    v_new int;
begin
    -- PostgreSQL initializes each expression once per transaction and an executor for each query, so both are few.
    if p_not_before is not null then
        return seapost.outbox_append_prepared_v4(p_envelopes, p_generated, p_not_before, null);
    elsif p_headers is null or not coalesce(cardinality(p_envelopes) between 1 and 10000, false) then
        return seapost.outbox_append_prepared_v1(p_envelopes, p_generated);
    elsif pg_advisory_xact_lock_shared(seapost.delivery_set_lock_key()) is null  -- never null
          or current_setting('transaction_isolation') <> 'read committed' then
        return seapost.outbox_append_many(p_envelopes, p_generated, null, null);
    end if;
    select r.* into v_route from seapost.append_route as r
    where r.event_type = p_event_type and r.schema_version = p_schema_version;
    if v_route.has_reserved is not false then
        if not found or convert_from(substr(p_headers, 1, 36), 'UTF8')::uuid <= (
            select g.reserved_until from seapost.guard_level as g) then
            return seapost.outbox_append_many(p_envelopes, p_generated, null, null);
        end if;
    end if;
    if v_route.is_strict or cardinality(p_envelopes) > 1 then
        v_new := seapost.outbox_append_routed(p_envelopes, p_headers, v_route);
        return v_new + case when v_new = cardinality(p_envelopes) then 0
            else seapost.outbox_append_many(p_envelopes, p_generated, null, null) end;
    end if;

    -- For one event, plain inserts avoid the startup cost of the set-based statement.
    v_header := string_to_array(convert_from(p_headers, 'UTF8'), E'\t');
    if v_route.is_limited then
        perform seapost.backpressure_admit(u.destination, 1) from unnest(v_route.destinations) as u (destination)
        where not seapost.outbox_is_known(v_header[1]::uuid);
    end if;
    insert into seapost.event (event_id, definition_id, mandatory_count, created_at, occurred_at, aggregate_revision,
        event_type, schema_version, aggregate_kind, aggregate_id, envelope)
    values (v_header[1]::uuid, v_route.definition_id, v_route.mandatory_count,
        seapost.clock_now(),  -- not now(): see outbox_append_many
        v_header[2]::timestamptz, v_header[3]::bigint, p_event_type, p_schema_version, v_header[4], v_header[5],
        p_envelopes[1])
    on conflict do nothing  -- only the key can conflict, and naming it costs a catalog lookup per row
    returning event_id, created_at, digest into v_event;
    if not found then
        return seapost.outbox_append_many(p_envelopes, p_generated, null, null);
    elsif v_route.is_fair then
        v_tenant_hash := seapost.delivery_tenant_hash(p_envelopes[1]);
    end if;
    for v_index in 1 .. v_route.mandatory_count loop
        insert into seapost.delivery (event_id, created_at, member_id, destination)
        values (v_event.event_id, v_event.created_at, v_route.member_ids[v_index], v_route.destinations[v_index]);
        insert into seapost.delivery_ready (event_id, available_at, created_at, member_id, attempt_count,
            failure_count, lost_count, event_digest, destination, lane)
        values (v_event.event_id, v_event.created_at, v_event.created_at, v_route.member_ids[v_index], 0, 0, 0,
            v_event.digest, v_route.destinations[v_index], coalesce(v_tenant_hash % v_route.fair_lanes[v_index], 0));
    end loop;
    return (seapost.outbox_notify_sleepers(v_route.destinations) is not null)::int;  -- 1; PERFORM costs more
end $$;
