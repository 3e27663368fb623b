-- Purpose: one import of a tenant, or if p_import is null, a page of those that have billed something, newest first.
-- Locks: none.
-- Errors: none.
create or replace function api.import_list_v2(p_tenant text, p_import text, p_offset integer, p_limit integer)
returns table (
    id text, name text, state text, created_at timestamptz, records bigint, amounts jsonb, undone bigint, refusal text,
    returned jsonb
)
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select i.import_id, i.name,
        case when i.state <> 'undone' then i.state
             when exists (select from api.run_read_v2(i.pending) as r where r.state = 'pending') then 'refunding'
             when i.undone < i.records then 'partly_undone' else 'undone' end,
        i.created_at, i.records, i.amounts, i.undone,
        case when i.state = 'undone' and i.undone < i.records then coalesce(i.refusal, 'the runs are purged') end,
        i.returned
    from (
        select * from api.import as i
        where i.tenant = p_tenant and (i.import_id = p_import or (p_import is null and i.records > 0))
        order by i.ordinal desc offset p_offset limit p_limit) as i
    order by i.ordinal desc
$$;
