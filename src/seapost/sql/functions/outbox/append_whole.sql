-- Purpose: the fast path of append for one valid, new event at guard level strict. It inserts the event and its
-- deliveries in one statement, because the caller may have set the constraints to IMMEDIATE. Returns false if it wrote
-- nothing; the caller then uses outbox_append_many.
-- Locks: the rows inserted; the caller holds the lock "delivery set".
-- Errors: SP007 incomplete set; those of the tables' triggers.
create or replace function seapost.outbox_append_whole(
    p_envelope bytea, p_document jsonb, p_definition_id int, p_mandatory_count smallint
)
returns boolean
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_now constant timestamptz := seapost.clock_now();  -- not now(): see outbox_append_many
    v_destinations text[];
    v_new int;
    v_delivery_count int;
begin
    with appended as (
        insert into seapost.event (event_id, definition_id, mandatory_count, created_at,
            occurred_at, aggregate_revision, event_type, schema_version, aggregate_kind, aggregate_id, envelope)
        values ((p_document ->> 'eventId')::uuid, p_definition_id, p_mandatory_count, v_now,
            (p_document ->> 'occurredAt')::timestamptz, (p_document #>> '{aggregate,revision}')::bigint,
            p_document ->> 'eventType', p_document ->> 'eventSchemaVersion', p_document #>> '{aggregate,kind}',
            p_document #>> '{aggregate,id}', p_envelope)
        on conflict do nothing
        returning event_id, event_type, schema_version, digest),
    routed as materialized (
        select a.event_id, a.digest, m.member_id, m.destination
        from appended as a
        join seapost.delivery_set_member as m on m.definition_id = p_definition_id and m.event_type = a.event_type
         and m.schema_version = a.schema_version and m.mandatory),
    delivered as (
        insert into seapost.delivery (event_id, created_at, member_id, destination)
        select o.event_id, v_now, o.member_id, o.destination from routed as o),
    waiting as (
        insert into seapost.delivery_ready (event_id, available_at, created_at, member_id, attempt_count,
            failure_count, lost_count, event_digest, destination, lane)
        select o.event_id, v_now, v_now, o.member_id, 0, 0, 0, o.digest, o.destination, 0 from routed as o
        returning destination)
    select (select count(*) from appended), count(*), array_agg(w.destination)
    into v_new, v_delivery_count, v_destinations
    from waiting as w;
    if v_new = 0 then
        return false;
    end if;
    if v_delivery_count <> p_mandatory_count then
        raise exception using errcode = 'SP007',
            message = 'an event must have exactly one delivery per mandatory destination';
    end if;
    if v_delivery_count > 0 and seapost.outbox_notify_sleepers(v_destinations) is null then
        null;  -- unreachable; an expression costs a third of PERFORM, which starts an executor
    end if;
    return true;
end $$;
