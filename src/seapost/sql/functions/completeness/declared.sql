-- Purpose: the digest of a projection version's current event types, tables and receipt key. A proof compares it with
-- the digest stored at registration to detect later changes.
-- Locks: none.
-- Errors: none.
create or replace function seapost.completeness_declared(p_name text, p_version text)
returns bytea
language sql
stable
set search_path = pg_catalog, pg_temp
as $$
    select sha256(convert_to(jsonb_build_object('receiptKey', v.receipt_key,
        'events', (select jsonb_agg(u.event_type || ' ' || u.schema_version order by u.event_type, u.schema_version)
            from seapost.projection_support as u
            where u.projection_name = v.projection_name and u.projection_version = v.projection_version),
        'tables', (select jsonb_agg(t.schema_name || '.' || t.table_name order by t.schema_name, t.table_name)
            from seapost.projection_table as t
            where t.projection_name = v.projection_name and t.projection_version = v.projection_version
    ))::text, 'UTF8'))
    from seapost.projection_version as v
    where v.projection_name = p_name and v.projection_version = p_version
$$;
