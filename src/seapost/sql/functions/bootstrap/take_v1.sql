-- Purpose: imports legacy events, or compares them if already stored. Each gets deliveries from the import's delivery
-- set. One that the old outbox has published keeps that time, and its deliveries are retired, except to projections.
-- Returns the rejected rows with their classification; the caller must quarantine them in the same transaction. Rows in
-- one call must not share an event, legacy ID or aggregate revision (BOOT-02, BOOT-03, AMB-40).
-- Locks: the rows inserted; those of delivery_give_up.
-- Errors: SP006 invalid envelope, SP007 incomplete set, SP013 invalid argument, SP024 backpressure; 23505 or 40001 on a
-- concurrent write to the same rows.
create or replace function seapost.bootstrap_take_v1(
    p_migration_id int, p_keys text[], p_legacy_ids text[], p_envelopes bytea[], p_published_at timestamptz[])
returns table (legacy_key text, classification text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
#variable_conflict use_column
declare
    v_definition_id int;
    v_now timestamptz;
    v_read int;
    v_delivery_count int;
    v_expected int;
    v_destinations text[];
    v_events uuid[];
    v_sent_destinations text[];
    v_sent_events uuid[];
    v_keys text[];
    v_classes text[];
begin
    select b.definition_id into v_definition_id from seapost.bootstrap as b where b.migration_id = p_migration_id;
    if not found or coalesce(cardinality(p_keys) not between 0 and 10000, true) then
        raise exception using errcode = 'SP013',
            message = 'p_migration_id must identify a bootstrap, and p_keys must have at most 10000 items';
    end if;
    perform seapost.bootstrap_leave_room(v_definition_id);
    v_now := seapost.clock_now();  -- not now(): see outbox_append_many

    with classified as materialized (
        select * from seapost.bootstrap_judge(
            p_migration_id, v_definition_id, p_keys, p_legacy_ids, p_envelopes, p_published_at)),
    revised as (
        insert into seapost.aggregate_revision (producer, aggregate_kind, aggregate_id, aggregate_revision, event_id)
        select j.producer, j.aggregate_kind, j.aggregate_id, j.aggregate_revision, j.event_id
        from classified as j where j.result = 'taken'),
    appended as (
        insert into seapost.event (event_id, definition_id, mandatory_count, created_at, occurred_at,
            aggregate_revision, event_type, schema_version, aggregate_kind, aggregate_id, envelope)
        select j.event_id, v_definition_id, j.mandatory_count, v_now, j.occurred_at,
            j.aggregate_revision, j.event_type, j.schema_version, j.aggregate_kind, j.aggregate_id, j.envelope
        from classified as j where j.result = 'taken' order by j.event_id
        returning event_id, event_type, schema_version, mandatory_count, digest,
            seapost.delivery_tenant_hash(envelope) as tenant_hash),
    published as (
        insert into seapost.publication (event_id, published_at)
        select j.event_id, j.published_at from classified as j where j.result = 'taken' and j.published_at is not null
        returning event_id),
    recorded as (
        insert into seapost.bootstrap_row (migration_id, outcome, was_published, event_id, legacy_key, legacy_id)
        select p_migration_id, case j.result when 'taken' then 1 else 2 end,
            j.result = 'taken' and j.published_at is not null, j.event_id, j.legacy_key, j.legacy_id
        from classified as j where j.result in ('taken', 'repeated')),
    routed as materialized (
        select a.event_id, a.digest, m.destination, m.member_id,
            m.projection_name is null and a.event_id in (select p.event_id from published as p) as is_sent,
            coalesce((select a.tenant_hash % f.fair_lanes from seapost.destination_setting as f
                      where f.destination = m.destination), 0) as lane
        from appended as a
        join seapost.delivery_set_member as m
          on m.definition_id = v_definition_id and m.event_type = a.event_type and m.schema_version = a.schema_version
         and m.mandatory),
    delivered as (
        insert into seapost.delivery (event_id, created_at, member_id, destination)
        select o.event_id, v_now, o.member_id, o.destination from routed as o),
    waiting as (
        insert into seapost.delivery_ready (event_id, available_at, created_at, member_id, attempt_count,
            failure_count, lost_count, event_digest, destination, lane)
        select o.event_id, v_now, v_now, o.member_id, 0, 0, 0, o.digest, o.destination, o.lane from routed as o
        where not o.is_sent
        returning event_id, destination)
    select (select count(*) from classified), (select coalesce(sum(a.mandatory_count), 0) from appended as a),
        (select count(*) from routed), array_agg(distinct w.destination), array_agg(w.event_id),
        (select array_agg(o.destination) from routed as o where o.is_sent),
        (select array_agg(o.event_id) from routed as o where o.is_sent),
        (select array_agg(j.legacy_key) from classified as j where j.result not in ('taken', 'repeated')),
        (select array_agg(j.result) from classified as j where j.result not in ('taken', 'repeated'))
    into v_read, v_expected, v_delivery_count, v_destinations, v_events, v_sent_destinations, v_sent_events,
        v_keys, v_classes
    from waiting as w;

    if v_read <> cardinality(p_keys) then
        raise exception using errcode = 'SP013',
            message = 'the arrays must have the same length and no duplicate envelopes';
    elsif v_delivery_count <> v_expected then
        raise exception using errcode = 'SP007',
            message = 'an event must have exactly one delivery per mandatory destination';
    end if;
    perform seapost.delivery_give_up(s.destination, array_agg(s.event_id), '{}', 'already_published')
    from unnest(v_sent_destinations, v_sent_events) as s (destination, event_id) group by s.destination;
    if v_destinations is not null then
        perform seapost.ordering_enqueue(d.destination, v_events) from unnest(v_destinations) as d (destination);
        perform seapost.outbox_notify_sleepers(v_destinations);
    end if;
    perform seapost.durability_barrier();
    return query select u.k, u.c from unnest(v_keys, v_classes) as u (k, c);
end $$;
