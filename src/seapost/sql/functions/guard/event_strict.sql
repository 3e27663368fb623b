-- Purpose: at guard level strict, checks every stored event in full: canonical bytes, every rule of the envelope,
-- columns that equal its fields, and one event per revision of an aggregate. At level lean, outbox_append_v1 or the
-- client library checks the envelope.
-- Locks: the aggregate_revision row it inserts.
-- Errors: SP002 another event has this aggregate revision, SP006 invalid envelope.
create or replace function seapost.guard_event_strict()
returns trigger
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_document jsonb := convert_from(new.envelope, 'UTF8')::jsonb;
begin
    perform seapost.outbox_check_envelope(new.envelope, v_document);
    if not seapost.outbox_columns_match(new.envelope, new.event_id, new.event_type, new.schema_version,
            new.aggregate_kind, new.aggregate_id, new.aggregate_revision, new.occurred_at, null, v_document) then
        raise exception using errcode = 'SP006', message = 'the header fields must equal those of the envelope',
            detail = 'eventId ' || new.event_id;
    end if;
    insert into seapost.aggregate_revision (producer, aggregate_kind, aggregate_id, aggregate_revision, event_id)
    values (v_document ->> 'producer', new.aggregate_kind, new.aggregate_id, new.aggregate_revision, new.event_id)
    on conflict do nothing;
    if not found and not exists (  -- a legacy import inserts this row itself
        select from seapost.aggregate_revision as r
        where r.producer = v_document ->> 'producer' and r.aggregate_kind = new.aggregate_kind
          and r.aggregate_id = new.aggregate_id
          and r.aggregate_revision = new.aggregate_revision and r.event_id = new.event_id) then
        raise exception using errcode = 'SP002',
            message = format('revision %s of aggregate %s is already stored as another event',
                new.aggregate_revision, new.aggregate_id),
            detail = 'eventId ' || new.event_id;
    end if;
    return null;
end $$;
