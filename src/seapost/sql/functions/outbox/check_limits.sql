-- Purpose: rejects an envelope that exceeds the limits of a consumer's JSON parser: 64 levels, 100000 values, integers
-- up to 2^53-1, and other numbers in the range of double precision (REF-02). From 1e21 on, the canonical form has an
-- exponent, so the integer limit does not apply. Takes linear time.
-- Locks: none.
-- Errors: SP006 invalid envelope.
create or replace function seapost.outbox_check_limits(p_envelope bytea, p_document jsonb)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    c_too_deep constant jsonpath := 'strict $.**{63} ? (@.type() == "object" || @.type() == "array")';
    c_extreme constant jsonpath :=
        'strict $.** ? (@.type() == "number").abs() ? (@ > 9007199254740991 || @ < 5e-324 && @ > 0)';
    c_too_large constant jsonpath := 'strict $.** ? (@.type() == "number").abs() ? (@ > 9007199254740991 && @ < 1e21)';
    c_no_double constant jsonpath :=
        'strict $.** ? (@.type() == "number").abs() ? (@ > 1.7976931348623157e308 || @ < 5e-324 && @ > 0)';
    v_payload constant jsonb := p_document -> 'payload';
    v_broken jsonpath;
    v_rule text;
begin
    if jsonb_typeof(v_payload) <> 'object' then
        return;  -- outbox_check_envelope reports it
    elsif v_payload @? c_too_deep then
        v_broken := c_too_deep;
        v_rule := 'makes the envelope more than 64 levels deep';
    elsif v_payload @? c_extreme then
        if v_payload @? c_too_large then
            v_broken := c_too_large;
            v_rule := 'contains an integer outside -(2^53-1) to 2^53-1; send it as a string';
        elsif v_payload @? c_no_double then
            v_broken := c_no_double;
            v_rule := 'contains a number outside the range of double precision; send it as a string';
        end if;
    end if;
    if v_rule is null and octet_length(p_envelope) > 200000 then  -- a value takes at least two bytes
        -- jsonb_path_query takes quadratic time to return its rows, and without type() the array would copy every
        -- subtree.
        if jsonb_array_length(jsonb_path_query_array(p_document, 'strict $.**{1 to last}.type()')) > 100000 then
            v_rule := 'makes the envelope hold more than 100000 values';
        end if;
    end if;
    if v_rule is not null then
        raise exception using errcode = 'SP006', detail = 'eventId ' || (p_document ->> 'eventId'),
            message = format('invalid envelope: field payload%s %s', (
                select '.' || left(f.key, 80) from jsonb_each(v_payload) as f
                where jsonb_build_array(f.value) @? v_broken limit 1), v_rule);
    end if;
end $$;
