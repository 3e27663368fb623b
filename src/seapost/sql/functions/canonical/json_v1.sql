-- Purpose: serializes a value as canonical JSON (RFC 8785), for SQL producers and for validation. Duplicate keys and
-- U+0000, which I-JSON forbids, cannot occur in jsonb (REF-02).
-- Locks: none.
-- Errors: 22003 a number is out of range for double precision.
create or replace function seapost.canonical_json_v1(p_value jsonb)
returns bytea
language sql
immutable
set search_path = pg_catalog, pg_temp
as $$ select convert_to(seapost.canonical_text(p_value), 'UTF8') $$;
