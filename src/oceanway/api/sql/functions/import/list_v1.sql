-- Purpose: the columns of import_list_v2 that servers of release 0.3.0 read.
-- Locks: none.
-- Errors: none.
create or replace function api.import_list_v1(p_tenant text, p_import text, p_offset integer, p_limit integer)
returns table (
    id text, name text, state text, created_at timestamptz, records bigint, amounts jsonb, undone bigint, refusal text
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select i.id, i.name, i.state, i.created_at, i.records, i.amounts, i.undone, i.refusal
    from api.import_list_v2(p_tenant, p_import, p_offset, p_limit) as i
$$;
