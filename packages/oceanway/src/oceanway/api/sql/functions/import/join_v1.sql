-- Purpose: keeps an import from being undone until this transaction has added its records.
-- Locks: the import, shared.
-- Errors: OW004 no such import; OW001 it is undone.
-- Returns: its ordinal.
create or replace function api.import_join_v1(p_tenant text, p_import text)
returns integer
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_ordinal integer;
begin
    select i.ordinal into v_ordinal from api.import as i
    where i.tenant = p_tenant and i.import_id = p_import for key share;
    if not found then
        raise exception using errcode = 'OW004', message = format('import_id: %s does not exist', p_import);
    elsif exists (select from api.import as i where i.ordinal = v_ordinal and i.state <> 'billed') then
        raise exception using errcode = 'OW001', message = format('import_id: %s has been undone', p_import);
    end if;
    return v_ordinal;
end $$;
