-- Purpose: ends an authorization early. Its jobs stop before their next batch. Idempotent.
-- Locks: the authorization's row.
-- Errors: SP013 invalid argument, SP022 no such authorization.
create or replace function seapost.redelivery_revoke_v1(p_authorization_id uuid, p_actor text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform seapost.audit_check_actor(p_actor);
    update seapost.redelivery_authorization as a set revoked_at = seapost.clock_now()
    where a.authorization_id = p_authorization_id and a.revoked_at is null;
    if found then
        perform seapost.audit_append(p_actor, 'redelivery.revoke', p_authorization_id::text, null);
    elsif exists (select from seapost.redelivery_authorization as a where a.authorization_id = p_authorization_id) then
        perform seapost.durability_barrier();
    else
        raise exception using errcode = 'SP022', message = format('there is no authorization %s', p_authorization_id);
    end if;
end $$;
