-- Purpose: the authorization of a retirement that no operator has asked for: one for each destination, case and day. It
-- is revoked from the start, so no job can use it, and its ID stands in for a job's (RTY-06).
-- Locks: the authorization, if it is new.
-- Errors: none.
create or replace function seapost.delivery_own_authority(p_destination text, p_case_id text)
returns uuid
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_day constant timestamptz := date_trunc('day', seapost.clock_now(), 'UTC');
    v_id constant uuid := left(encode(sha256(convert_to(
        concat_ws(' ', p_destination, p_case_id, date_part('epoch', v_day)), 'UTF8')), 'hex'), 32);
begin
    insert into seapost.redelivery_authorization (authorization_id, operator_name, case_id, destination, granted_by,
        granted_login, granted_at, expires_at, revoked_at)
    values (v_id, 'dispatcher', p_case_id, p_destination, 'dispatcher', session_user, v_day,
        v_day + interval '24 hours', v_day)
    on conflict do nothing;
    return v_id;
end $$;
