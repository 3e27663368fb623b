-- Purpose: sets whether an authorization must be granted by one database login to another. Only the schema owner can
-- call it, so operators cannot turn it off.
-- Locks: the policy row.
-- Errors: SP013 invalid argument.
create or replace function seapost.redelivery_require_approval_v1(p_required boolean, p_actor text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    perform seapost.audit_check_actor(p_actor);
    if p_required is null then
        raise exception using errcode = 'SP013', message = 'p_required must not be null';
    end if;
    update seapost.redelivery_policy set requires_approval = p_required where only_row;
    perform seapost.audit_append(p_actor, 'redelivery.require_approval', p_required::text, null);
end $$;
