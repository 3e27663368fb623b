-- Purpose: the fast path of outbox_append_prepared_v1 for one valid, new event. Three plain inserts avoid the startup
-- cost of the set-based statement. Returns false without writing in any other case (an invalid envelope, a duplicate,
-- an unknown event type, an ID that a legacy import may have reserved), so that outbox_append_many alone reports those
-- errors. Guard level strict uses outbox_append_whole.
-- Locks: the rows inserted; the caller holds the lock "delivery set".
-- Errors: SP007 incomplete set, SP024 backpressure; those of the tables' triggers.
create or replace function seapost.outbox_append_one(p_envelope bytea)
returns boolean
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
#variable_conflict use_column
declare
    v_document jsonb;
    v_aggregate jsonb;
    v_text text;
    v_event_type text;
    v_schema_version text;
    v_event_id uuid;
    v_revision bigint;
    v_occurred_at timestamptz;
    v_definition_id int;
    v_mandatory_count smallint;
    v_fair boolean;
    v_limited boolean;
    v_strict boolean;
    v_members int[];
    v_destinations text[];
    v_lanes int[];
    v_now timestamptz;
    v_digest bytea;
    v_delivery_count int;
begin
    begin
        v_document := convert_from(p_envelope, 'UTF8')::jsonb;
        v_aggregate := v_document -> 'aggregate';
        v_event_type := v_document ->> 'eventType';
        v_schema_version := v_document ->> 'eventSchemaVersion';
        v_text := v_document ->> 'eventId';
        v_event_id := v_text;
        v_revision := v_aggregate ->> 'revision';
        v_occurred_at := v_document ->> 'occurredAt';
        -- Checks for a canonical UUIDv7, as outbox_envelope_headers does.
        if not coalesce(
            v_event_id::text = v_text and substr(v_text, 15, 1) = '7' and substr(v_text, 20, 1) in ('8', '9', 'a', 'b')
            and v_document ->> 'occurredAt' like '____-__-__T__:__:__.______Z'
            and v_aggregate ->> 'kind' is not null
            and octet_length(p_envelope) <= 1048576
            and length(v_aggregate ->> 'id') between 1 and 200
            and v_revision between 1 and 9007199254740991, false) then
            return false;
        end if;
    exception when data_exception or statement_too_complex then
        return false;
    end;
    select v.definition_id, s.mandatory_count,
           exists (select from seapost.destination_setting as f where f.fair_lanes > 1 or f.ordered),
           exists (select from seapost.backpressure_limit as b where b.action <> 'off'), g.level = 'strict'
    into v_definition_id, v_mandatory_count, v_fair, v_limited, v_strict
    from seapost.delivery_set_version as v
    join seapost.delivery_set_event as s on s.definition_id = v.definition_id
     and s.event_type = v_event_type and s.schema_version = v_schema_version
    cross join seapost.guard_level as g
    where v.status = 'active' and g.reserved_until < v_event_id;
    if not found or v_strict and (v_fair or v_limited) then
        return false;
    elsif v_strict then
        return seapost.outbox_append_whole(p_envelope, v_document, v_definition_id, v_mandatory_count);
    end if;
    select array_agg(m.member_id), array_agg(m.destination) into v_members, v_destinations
    from seapost.delivery_set_member as m
    where m.definition_id = v_definition_id and m.event_type = v_event_type
      and m.schema_version = v_schema_version and m.mandatory;
    if v_fair then  -- nested, so that a database without either setting runs no query
        if exists (select from seapost.destination_setting as f
                   where f.ordered and f.destination = any (v_destinations)) then
            return false;
        end if;
    end if;
    if v_limited and not seapost.outbox_is_known(v_event_id) then
        perform seapost.backpressure_admit(u.destination, 1) from unnest(v_destinations) as u (destination);
    end if;

    v_now := seapost.clock_now();  -- not now(): see outbox_append_many
    insert into seapost.event (event_id, definition_id, mandatory_count, created_at, occurred_at, aggregate_revision,
        event_type, schema_version, aggregate_kind, aggregate_id, envelope)
    values (v_event_id, v_definition_id, v_mandatory_count, v_now, v_occurred_at, v_revision, v_event_type,
        v_schema_version, v_aggregate ->> 'kind', v_aggregate ->> 'id', p_envelope)
    on conflict do nothing  -- only the key can conflict, and naming it costs a catalog lookup per row
    returning digest into v_digest;
    if not found then
        return false;
    end if;
    insert into seapost.delivery (event_id, created_at, member_id, destination)
    select v_event_id, v_now, o.member_id, o.destination
    from unnest(v_members, v_destinations) as o (member_id, destination);
    if v_fair then
        select array_agg(
            case when f.fair_lanes > 1 then (select seapost.delivery_tenant_hash(p_envelope)) % f.fair_lanes end
            order by o.n)
        into v_lanes
        from unnest(v_destinations) with ordinality as o (destination, n)
        left join seapost.destination_setting as f on f.destination = o.destination;
    end if;
    insert into seapost.delivery_ready (event_id, available_at, created_at, member_id, attempt_count,
        failure_count, lost_count, event_digest, destination, lane)
    select v_event_id, v_now, v_now, o.member_id, 0, 0, 0, v_digest, o.destination, coalesce(o.lane, 0)
    from unnest(v_members, v_destinations, v_lanes) as o (member_id, destination, lane);
    get diagnostics v_delivery_count = row_count;
    if v_delivery_count <> v_mandatory_count then
        raise exception using errcode = 'SP007',
            message = 'an event must have exactly one delivery per mandatory destination';
    end if;
    -- Always true. An expression costs a third of PERFORM, which starts an executor.
    return v_delivery_count = 0 or seapost.outbox_notify_sleepers(v_destinations) is not null;
end $$;
