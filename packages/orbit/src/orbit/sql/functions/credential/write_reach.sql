-- Purpose: stores and audits whether a credential sees its `own` application or `all` (AUT-15). Null does nothing.
-- Locks: the credential.
-- Errors: OB026 another value.
create or replace function orbit.credential_write_reach(p_credential_id text, p_reach text)
returns void
language plpgsql
as $$
declare
    v_namespace_id text;
begin
    if p_reach is null then
        return;
    elsif p_reach not in ('own', 'all') then
        raise exception using errcode = 'OB026', message = 'reach must be own or all';
    end if;
    update orbit.credentials as c set own_results = p_reach = 'own', all_results = p_reach = 'all'
    where c.credential_id = p_credential_id returning c.namespace_id into v_namespace_id;
    perform orbit.audit_write(v_namespace_id, null,
        case p_reach when 'own' then 'credential.limited' else 'credential.unlimited' end, 'credential',
        p_credential_id, json_build_object('own_results', p_reach = 'own'));
end $$;
