-- Purpose: creates an import, unless one with this digest exists and is not undone.
-- Locks: the import.
-- Errors: OW001 an undo is unfinished; its remaining records would pass for duplicates.
-- Returns: the import's ID.
create or replace function api.import_begin_v2(p_tenant text, p_name text, p_digest text, p_keys jsonb)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_import text;
begin
    select i.import_id into v_import from api.import as i where i.tenant = p_tenant and i.state = 'undoing';
    if found then
        raise exception using errcode = 'OW001',
            message = format('import: the undo of %s is unfinished; repeat it first', v_import);
    end if;
    insert into api.import as i (tenant, name, digest, keys) values (p_tenant, p_name, p_digest, p_keys)
    on conflict (tenant, digest) where state = 'billed' do update set name = i.name
    returning i.import_id into strict v_import;
    return v_import;
end $$;
