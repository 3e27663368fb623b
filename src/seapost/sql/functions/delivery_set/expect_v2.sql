-- Purpose: reports the routes that an appending process has in its code and the database lacks. `p_routes` is a JSON
-- array of [application, destination, event type, schema version]. Returns a JSON array of the lacking ones, as
-- [destination, event type, schema version, whether another transaction has committed a report in the last 20 s].
-- Left out are a type that cannot be appended, an application that was applied here without routes, and one that was
-- never applied here and may be at the other end of a stream. It runs in the application's transaction, so it only
-- inserts, under a key of its own. Under SERIALIZABLE it does not look for other reports and answers null, because
-- reading what other appends write would make their commits fail. Under READ COMMITTED it also records the
-- routes as declared, unless another process just has, and deletes their records that have expired.
-- It also marks this transaction for each removed route that the caller's code lacks and another process has declared
-- in the last 15 minutes. Marked events have not missed that route. The answer then ends with ["", "", "", false],
-- which asks for a call after the next append too. A mark has a negative `reporter`; a route gets 5,000 after an
-- activation, and none under SERIALIZABLE. A route that was replaced since it was last active gets none either, because
-- it misses nothing (SET-40).
-- Locks: none that another transaction waits for.
-- Errors: none.
create or replace function seapost.delivery_set_expect_v2(p_routes text)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
declare
    v_is_marked boolean := false;
    v_lacking jsonb;
begin
    if current_setting('transaction_isolation') <> 'serializable' then
        with own as (
            select r ->> 1 as destination, r ->> 2 as event_type, r ->> 3 as schema_version
            from jsonb_array_elements(p_routes::jsonb) as r)
        insert into seapost.route_difference (kind, destination, event_type, schema_version, reporter, first_seen_at,
            seen_at)
        select 'undeclared', g.*, -1 - (random() * 1e15)::bigint, seapost.clock_now(), seapost.clock_now()
        from (select d.destination, d.event_type, d.schema_version from seapost.route_difference as d
              where d.kind in ('declared', 'unapplied') and d.seen_at > seapost.clock_now() - interval '15 minutes'
                and (d.event_type, d.schema_version) in (select o.event_type, o.schema_version from own as o)
              except table own) as g
        where (select bool_and(m.status = 'retired') from seapost.delivery_set_members as m
               where m.mandatory and (m.destination, m.event_type, m.schema_version) = row(g.*))
          and not exists (
            select from seapost.replaced_routes as r
            where (r.former_destination, r.event_type, r.schema_version) = row(g.*) and r.replaced_at >= (
                select max(v.activated_at) from seapost.delivery_set_member as m
                join seapost.delivery_set_version as v on v.definition_id = m.definition_id
                where m.mandatory and (m.destination, m.event_type, m.schema_version) = row(g.*))
            offset 0)  -- so that the view is computed for this type only
          and (select count(*) < 5000 from seapost.route_difference as k
               join seapost.delivery_set_version as v on v.status = 'active' and v.activated_at <= k.seen_at
               where k.kind = 'undeclared' and (k.destination, k.event_type, k.schema_version) = row(g.*))
        on conflict do nothing;
        v_is_marked := found;
    end if;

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
        case when u.may_read then coalesce(u.reporter <> pg_current_xact_id()::text::bigint, false) end)), '[]')
    into v_lacking from unapplied as u;
    return (v_lacking || case when v_is_marked then '[["", "", "", false]]' else '[]' end::jsonb)::text;
end $$;
