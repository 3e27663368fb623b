-- Purpose: adds billed records, and their cost by currency, to an import's totals.
-- Locks: the import; the caller has joined it.
-- Errors: none.
create or replace function api.import_count_v1(p_import integer, p_records integer, p_amounts jsonb)
returns void
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    update api.import as i
    set records = i.records + p_records, amounts = i.amounts || (
        select jsonb_object_agg(a.key, (a.value::numeric + coalesce((i.amounts ->> a.key)::numeric, 0))::text)
        from jsonb_each_text(p_amounts) as a)
    where i.ordinal = p_import
$$;
