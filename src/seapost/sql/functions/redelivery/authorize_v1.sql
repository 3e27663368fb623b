-- Purpose: allows a named operator to run jobs for one case, for at most 24 hours, on one destination or (null) on all.
-- Returns the authorization ID (RTY-07).
-- Locks: the rows inserted.
-- Errors: SP013 invalid argument.
create or replace function seapost.redelivery_authorize_v1(
    p_operator text, p_case_id text, p_destination text, p_seconds int, p_actor text
)
returns uuid
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_id constant uuid := gen_random_uuid();
    v_moment constant timestamptz := seapost.clock_now();
    v_problem constant text := case
        when (p_operator ~ '\S' and length(p_operator) <= 200) is not true
            then 'the operator must have 1 to 200 characters'
        when (p_case_id ~ '\S' and length(p_case_id) <= 200) is not true then 'the case must have 1 to 200 characters'
        when length(p_destination) not between 1 and 100 then 'the destination must have 1 to 100 characters'
        when (p_seconds between 1 and 86400) is not true
            then 'an authorization must be valid for 1 to 86400 seconds' end;
begin
    if v_problem is not null then
        raise exception using errcode = 'SP013', message = v_problem;
    end if;
    perform seapost.audit_check_actor(p_actor);
    insert into seapost.redelivery_authorization (authorization_id, operator_name, case_id, destination, granted_by,
        granted_login, granted_at, expires_at)
    values (v_id, p_operator, p_case_id, p_destination, p_actor, session_user, v_moment,
        v_moment + make_interval(secs => p_seconds));
    perform seapost.audit_append(p_actor, 'redelivery.authorize',
        format('%s for %s, case %s', v_id, p_operator, p_case_id), null);
    return v_id;
end $$;
