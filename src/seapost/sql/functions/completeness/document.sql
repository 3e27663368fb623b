-- Purpose: parses stored bytes as JSON. Returns null if they are invalid, so that a proof counts the corruption instead
-- of failing.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_document(p_bytes bytea)
returns jsonb
language plpgsql
immutable
set search_path = pg_catalog, pg_temp
as $$
begin
    return convert_from(p_bytes, 'UTF8')::jsonb;
exception when data_exception or untranslatable_character or character_not_in_repertoire or program_limit_exceeded then
    return null;
end $$;
