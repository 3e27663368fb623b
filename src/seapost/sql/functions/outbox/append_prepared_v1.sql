-- Purpose: like outbox_append_v1, for client libraries that fully validate their envelopes: guard level lean rechecks
-- only the header fields. `p_generated` is null, or has a bit mask per envelope of the fields that the library
-- generated (1 occurredAt, 2 correlation.traceparent); a repeated append may differ in those. Deliveries are counted
-- once, on insert, which suffices because they are immutable (SET-31, REF-04).
-- Locks: the advisory lock "delivery set", shared, to the end of the caller's transaction, so that an activation waits
-- for running appends and none uses a retired delivery set; the inserted rows.
-- Errors: SP001 no active delivery set, SP002 event ID stored with different content, SP003 event not in the active
-- delivery set, SP006 invalid envelope, SP007 incomplete set, SP013 invalid argument, SP024 backpressure; 40001 when a
-- REPEATABLE READ caller's snapshot is older than an activation.
create or replace function seapost.outbox_append_prepared_v1(p_envelopes bytea[], p_generated int[] default null)
returns int
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan
as $$
declare
    v_document jsonb;
    v_id text;
    v_header text;
begin
    if p_envelopes is null or array_ndims(p_envelopes) > 1 or cardinality(p_envelopes) > 10000 then
        raise exception using errcode = 'SP013', message = 'p_envelopes must be an array of at most 10000 envelopes';
    elsif cardinality(p_generated) <> cardinality(p_envelopes) then
        raise exception using errcode = 'SP013', message = 'p_generated must have one element for each envelope';
    end if;
    if cardinality(p_envelopes) = 1 then
        begin  -- the rules of outbox_envelope_headers; outbox_append_many reports a broken one
            v_document := convert_from(p_envelopes[1], 'UTF8')::jsonb;
            v_id := v_document ->> 'eventId';
            if v_id::uuid::text = v_id and v_id like '______________7%' and substr(v_id, 20, 1) in ('8', '9', 'a', 'b')
               and v_document ->> 'occurredAt' like '____-__-__T__:__:__.______Z'
               and (v_document ->> 'occurredAt')::timestamptz is not null
               and (v_document #>> '{aggregate,revision}')::bigint between 1 and 9007199254740991
               and length(v_document #>> '{aggregate,id}') between 1 and 200
               and octet_length(p_envelopes[1]) <= 1048576 then
                v_header := concat_ws(E'\t', v_id, v_document ->> 'occurredAt', v_document #>> '{aggregate,revision}',
                    v_document #>> '{aggregate,kind}', v_document #>> '{aggregate,id}');
            end if;
        exception when data_exception or statement_too_complex then
            null;
        end;
        if v_document #>> '{aggregate,kind}' is not null and cardinality(string_to_array(v_header, E'\t')) = 5
           and strpos(v_header, E'\n') = 0 then
            return seapost.outbox_append_prepared_v3(p_envelopes, p_generated, null, v_document ->> 'eventType',
                v_document ->> 'eventSchemaVersion', convert_to(v_header, 'UTF8'));
        end if;
    end if;
    perform pg_advisory_xact_lock_shared(seapost.delivery_set_lock_key());
    return seapost.outbox_append_many(p_envelopes, p_generated, null, null);
end $$;
