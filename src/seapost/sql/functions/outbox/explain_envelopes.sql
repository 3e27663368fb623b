-- Purpose: raises an error that names the field and the rule for the first invalid envelope. It is slow, so callers use
-- it only after a cheaper check has failed.
-- Locks: none.
-- Errors: SP006 invalid envelope.
create or replace function seapost.outbox_explain_envelopes(p_envelopes bytea[])
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_envelope bytea;
    v_document jsonb;
    v_rule text;
begin
    foreach v_envelope in array p_envelopes loop
        if v_envelope is null then
            raise exception using errcode = 'SP006', message = 'an envelope must not be null';
        elsif octet_length(v_envelope) > 1048576 then
            raise exception using errcode = 'SP006',
                message = format('invalid envelope: it has %s bytes, and the limit is 1048576 bytes',
                    octet_length(v_envelope));
        end if;
        begin
            v_document := convert_from(v_envelope, 'UTF8')::jsonb;
        exception
        when statement_too_complex then
            raise exception using errcode = 'SP006', message = 'invalid envelope: it is more than 64 levels deep';
        when numeric_value_out_of_range then
            raise exception using errcode = 'SP006',
                message = 'invalid envelope: it contains a number outside the range of double precision; '
                    'send it as a string';
        when data_exception then
            raise exception using errcode = 'SP006', message = 'an envelope must be JSON in UTF-8', detail = sqlerrm;
        end;
        v_rule := seapost.outbox_envelope_rule(v_document);
        if v_rule is not null then
            raise exception using errcode = 'SP006', message = 'invalid envelope: ' || v_rule,
                detail = 'eventId ' || left(coalesce(v_document ->> 'eventId', 'missing'), 80);
        end if;
    end loop;
end $$;
