-- Purpose: the canonical text of a JSON value: keys sorted by UTF-16 code units, and ECMAScript numbers. Strings and
-- small integers in an object are written inline, because they are the most common values and a recursive call costs
-- more.
-- Locks: none.
-- Errors: 22003 a number is out of range for double precision.
create or replace function seapost.canonical_text(p_value jsonb)
returns text
language plpgsql
immutable
set search_path = pg_catalog, pg_temp
as $$
begin
    case jsonb_typeof(p_value)
    when 'object' then
        -- UTF-8 sorts by code point; UTF-16 puts U+E000..U+FFFF (lead bytes EE and EF) after all above U+FFFF.
        return '{' || coalesce((
            select string_agg(to_json(f.key)::text || ':' || case jsonb_typeof(f.value)
                    when 'string' then f.value::text
                    when 'number' then case when f.value::text ~ '^(0|[1-9][0-9]{0,14})$' then f.value::text
                        else seapost.canonical_text(f.value) end
                    else seapost.canonical_text(f.value) end, ','
                order by case when octet_length(f.key) = length(f.key) then f.key  -- ASCII needs no translation
                    else translate(convert_from(convert_to(f.key, 'UTF8'), 'LATIN1'),
                        U&'\00EE\00EF', U&'\00F8\00F9') end
                    collate "C")
            from jsonb_each(p_value) as f), '') || '}';
    when 'array' then
        return '[' || coalesce((
            select string_agg(seapost.canonical_text(e.value), ',' order by e.n)
            from jsonb_array_elements(p_value) with ordinality as e (value, n)), '') || ']';
    when 'string' then
        return to_json(p_value #>> '{}')::text;
    when 'number' then
        return seapost.canonical_number((p_value #>> '{}')::numeric::float8);
    else
        return p_value::text;
    end case;
end $$;
