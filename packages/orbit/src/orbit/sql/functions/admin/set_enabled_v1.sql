-- Purpose: enables or disables an application, or the namespace if p_application is null (OPS-08, AUT-11).
-- Locks: the application or namespace row
-- Errors: OB026 unknown name
create or replace function orbit.admin_set_enabled_v1(p_namespace text, p_application text, p_enabled boolean)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_namespace_id text := orbit.namespace_named(p_namespace);
    v_id text := v_namespace_id;
    v_kind text := 'namespace';
    v_body json := json_build_object('name', coalesce(p_application, p_namespace), 'enabled', p_enabled);
begin
    if p_application is null then
        update orbit.namespaces as n set enabled = p_enabled where n.namespace_id = v_id;
    else
        v_kind := 'application';
        v_id := (orbit.application_named(p_namespace, p_application)).application_id;
        update orbit.applications as a set enabled = p_enabled where a.application_id = v_id;
    end if;
    perform orbit.audit_write(v_namespace_id, null, v_kind || '.updated', v_kind, v_id, v_body);
    return v_body;
end $$;
