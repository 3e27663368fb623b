-- Purpose: checks that an authorization covers this operator, case and destination now (RTY-07).
-- Locks: the authorization's row, shared, so that no batch commits after a revocation.
-- Errors: SP070 not authorized.
create or replace function seapost.redelivery_check_authorization(
    p_authorization_id uuid, p_operator text, p_case_id text, p_destination text
)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_grant seapost.redelivery_authorization;
    v_problem text;
begin
    select a.* into v_grant from seapost.redelivery_authorization as a
    where a.authorization_id = p_authorization_id for share;
    v_problem := case
        when not found then 'does not exist'
        when v_grant.revoked_at is not null then 'was revoked'
        when v_grant.expires_at <= seapost.clock_now() then format('expired at %s', v_grant.expires_at)
        when v_grant.operator_name is distinct from p_operator then 'is for operator ' || v_grant.operator_name
        when v_grant.case_id is distinct from p_case_id then 'is for case ' || v_grant.case_id
        when v_grant.destination <> coalesce(p_destination, '') then 'is only for destination ' || v_grant.destination
        when not (select p.requires_approval from seapost.redelivery_policy as p) then null
        when v_grant.granted_login = session_user
            then 'must be granted by another database login, with `seapost redelivery authorize`'
        when v_grant.operator_name <> session_user
            then 'can be used only by the database login ' || v_grant.operator_name end;
    if v_problem is not null then
        raise exception using errcode = 'SP070', message = 'the authorization ' || v_problem;
    end if;
end $$;
