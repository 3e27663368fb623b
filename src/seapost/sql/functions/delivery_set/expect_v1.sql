-- Purpose: reports the routes that an appending process has in its code and the database lacks. `p_routes` is a JSON
-- array of [application, destination, event type, schema version]. Returns a JSON array of the lacking ones, as
-- [destination, event type, schema version, whether another transaction has committed a report in the last 20 s].
-- Left out are a type that cannot be appended, an application that was applied here without routes, and one that was
-- never applied here and may be at the other end of a stream. It runs in the application's transaction, so it only
-- inserts, under a key of its own. Under SERIALIZABLE it does not look for other reports and answers null, because
-- reading what other appends write would make their commits fail. Under READ COMMITTED it also records the
-- routes as declared, unless another process just has, and deletes their records that have expired.
-- Locks: none that another transaction waits for.
-- Errors: none.
create or replace function seapost.delivery_set_expect_v1(p_routes text)
returns text
language sql
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
    with active as materialized (
        select distinct r ->> 1 as destination, r ->> 2 as event_type, r ->> 3 as schema_version, v.definition_id
        from jsonb_array_elements(p_routes::jsonb) as r
        join seapost.delivery_set_version as v on v.status = 'active'
        join seapost.delivery_set_event as e
            on (e.definition_id, e.event_type, e.schema_version) = (v.definition_id, r ->> 2, r ->> 3)
        where current_setting('transaction_isolation') = 'read committed'
    ), expired as (
        delete from seapost.route_difference as d where exists (table active) and d.ctid = any (array(
            select o.ctid from seapost.route_difference as o
            where o.kind = 'declared' and o.reporter <> 0 and o.seen_at < seapost.clock_now() - interval '1 minute'
              and (o.destination, o.event_type, o.schema_version) in (  -- other routes' records date a removal
                  select a.destination, a.event_type, a.schema_version from active as a)
            for update of o skip locked))
    )
    insert into seapost.route_difference (kind, destination, event_type, schema_version, reporter, definition_id,
        first_seen_at, seen_at)
    select 'declared', a.destination, a.event_type, a.schema_version, pg_current_xact_id()::text::bigint,
        a.definition_id, seapost.clock_now(), seapost.clock_now()
    from active as a
    where current_setting('transaction_isolation') = 'read committed' and not exists (
        select from seapost.route_difference as d
        where (d.kind, d.destination, d.event_type, d.schema_version)
                = ('declared', a.destination, a.event_type, a.schema_version)
          and d.seen_at > seapost.clock_now() - interval '20 seconds')
    on conflict do nothing;

    with lacking as materialized (
        select distinct r ->> 1 as destination, r ->> 2 as event_type, r ->> 3 as schema_version, v.definition_id,
            current_setting('transaction_isolation') <> 'serializable' as may_read
        from jsonb_array_elements(p_routes::jsonb) as r
        join seapost.delivery_set_version as v on v.status = 'active'
        join seapost.delivery_set_event as e
            on (e.definition_id, e.event_type, e.schema_version) = (v.definition_id, r ->> 2, r ->> 3)
        where not exists (
            select from seapost.delivery_set_member as m
            where m.mandatory and (m.definition_id, m.destination, m.event_type, m.schema_version)
                = (v.definition_id, r ->> 1, r ->> 2, r ->> 3))
          and not exists (
            select from seapost.route_declaration as d where d.application = r ->> 0 and d.declaration = '[]')
          and (exists (select from seapost.route_declaration as d where d.application = r ->> 0)
               or not exists (select from seapost.stream_subscription) and not exists (
                select from seapost.delivery_set_member as m
                where (m.definition_id, m.event_type, m.expected_receipt_type)
                    = (v.definition_id, r ->> 2, 'PublishReceipt')))
    ), unapplied as (
        select c.*, case when c.may_read then (
            select min(d.reporter) from seapost.route_difference as d
            where (d.kind, d.destination, d.event_type, d.schema_version, d.definition_id)
                    = ('unapplied', c.destination, c.event_type, c.schema_version, c.definition_id)
              and d.seen_at > seapost.clock_now() - interval '20 seconds') end as reporter
        from lacking as c
    ), stored as (
        insert into seapost.route_difference (kind, destination, event_type, schema_version, reporter, definition_id,
            first_seen_at, seen_at)
        select 'unapplied', u.destination, u.event_type, u.schema_version, pg_current_xact_id()::text::bigint,
            u.definition_id, seapost.clock_now(), seapost.clock_now()
        from unapplied as u where u.reporter is null
        on conflict do nothing  -- with an earlier report of this transaction
    )
    select coalesce(jsonb_agg(jsonb_build_array(u.destination, u.event_type, u.schema_version,
        case when u.may_read then coalesce(u.reporter <> pg_current_xact_id()::text::bigint, false) end)), '[]')::text
    from unapplied as u
$$;
