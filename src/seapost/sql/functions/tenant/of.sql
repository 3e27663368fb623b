-- Purpose: the tenant of an envelope, as kind/ID. The tenant is the last member of a canonical envelope, so the payload
-- is not parsed. An unreadable envelope gets the tenant 'unknown', so that it stops no claim and reaches quarantine.
-- Locks: none.
-- Errors: none.
create or replace function seapost.tenant_of(p_envelope bytea)
returns text
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_tenant jsonb;
begin
    begin
        v_tenant := convert_from(decode(left(split_part(
            encode(substr(p_envelope, greatest(1, length(p_envelope) - 4096)), 'escape'), ',"tenant":', -1), -1),
            'escape'), 'UTF8')::jsonb;
    exception when data_exception then
        begin
            v_tenant := convert_from(p_envelope, 'UTF8')::jsonb -> 'tenant';
        exception when data_exception then
            return 'unknown';
        end;
    end;
    return left(coalesce((v_tenant ->> 'tenantKind') || '/' || (v_tenant ->> 'tenantId'), 'unknown'), 500);
end $$;
