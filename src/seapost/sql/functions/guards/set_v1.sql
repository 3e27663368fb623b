-- Purpose: sets the guard level. `lean` relies on the SQL functions being the only writers, which audit_places can
-- verify. `strict` adds foreign keys, a deferred delivery set check and full envelope validation. Called by the
-- installer as the schema owner, not by runtime roles.
-- Locks: ACCESS EXCLUSIVE or SHARE ROW EXCLUSIVE on the event and history tables; call it with a lock_timeout.
-- Errors: SP013 unknown level; 23503 stored rows violate a foreign key; 23505 two stored events share an aggregate
-- revision.
create or replace function seapost.guards_set_v1(p_level text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    if p_level is null or p_level not in ('lean', 'strict') then
        raise exception using errcode = 'SP013', message = 'the guard level must be lean or strict';
    end if;
    if p_level = (select g.level from seapost.guard_level as g) then
        perform seapost.durability_barrier();
        return;
    end if;
    if p_level = 'strict' then
        alter table seapost.event add constraint event_definition
            foreign key (definition_id) references seapost.delivery_set_version;
        alter table seapost.delivery add constraint delivery_event
            foreign key (event_id) references seapost.event deferrable initially deferred,
            add constraint delivery_member foreign key (member_id) references seapost.delivery_set_member;
        create constraint trigger start_delivery after insert on seapost.delivery_attempt_start
            for each row execute function seapost.guard_attempt_delivery();
        if exists (select s.event_id, s.destination from seapost.delivery_attempt_start as s
                   except select d.event_id, d.destination from seapost.delivery as d
                   except select g.event_id, g.destination from seapost.delivery_generation as g) then
            raise exception using errcode = '23503', constraint = 'start_delivery',
                message = 'a stored attempt belongs to no delivery';
        end if;
        alter table seapost.delivery_attempt_finish add constraint finish_start
            foreign key (event_id, attempt_id) references seapost.delivery_attempt_start;
        alter table seapost.delivery_acknowledgement add constraint acknowledgement_delivery
            foreign key (event_id, destination) references seapost.delivery;
        alter table seapost.publication add constraint publication_event
            foreign key (event_id) references seapost.event;
        insert into seapost.aggregate_revision (producer, aggregate_kind, aggregate_id, aggregate_revision, event_id)
        select e.producer, e.aggregate_kind, e.aggregate_id, e.aggregate_revision, e.event_id
        from (select convert_from(f.envelope, 'UTF8')::jsonb ->> 'producer' as producer, f.*
              from seapost.event as f) as e
        left join seapost.aggregate_revision as r on r.producer = e.producer and r.aggregate_kind = e.aggregate_kind
            and r.aggregate_id = e.aggregate_id and r.aggregate_revision = e.aggregate_revision
        where e.event_id is distinct from r.event_id;
        insert into seapost.aggregate_revision (producer, aggregate_kind, aggregate_id, aggregate_revision, event_id)
        select k.producer, k.aggregate_kind, t.aggregate_id, t.aggregate_revision, t.event_id
        from seapost.archived_event as t
        join seapost.archived_kind as k on k.kind_id = t.kind_id
        join seapost.archive as a on a.archive_id = t.archive_id and a.source_kind = 'event'
        left join seapost.aggregate_revision as r on r.producer = k.producer and r.aggregate_kind = k.aggregate_kind
            and r.aggregate_id = t.aggregate_id and r.aggregate_revision = t.aggregate_revision
        where t.event_id is distinct from r.event_id;
        create trigger strict after insert on seapost.event
            for each row execute function seapost.guard_event_strict();
        create constraint trigger complete after insert on seapost.event deferrable initially deferred
            for each row execute function seapost.guard_delivery_set_complete();
        create constraint trigger complete after insert on seapost.delivery deferrable initially deferred
            for each row execute function seapost.guard_delivery_set_complete();
    else
        drop trigger complete on seapost.delivery;
        drop trigger complete on seapost.event;
        drop trigger strict on seapost.event;
        alter table seapost.publication drop constraint publication_event;
        alter table seapost.delivery_acknowledgement drop constraint acknowledgement_delivery;
        alter table seapost.delivery_attempt_finish drop constraint finish_start;
        drop trigger start_delivery on seapost.delivery_attempt_start;
        alter table seapost.delivery drop constraint delivery_member, drop constraint delivery_event;
        alter table seapost.event drop constraint event_definition;
    end if;
    update seapost.guard_level set level = p_level, changed_at = seapost.clock_now();
end $$;
