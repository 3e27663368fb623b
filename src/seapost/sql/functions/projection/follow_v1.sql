-- Purpose: takes or renews a serving process's lease to follow a version, and returns the fencing token to apply events
-- with. Returns null while another process has the lease, the version is being built, or a cutover to it runs. It
-- shares an existing token, so it never interrupts a rebuild. A lease of zero ends the caller's own (AMB-39).
-- Locks: the version row.
-- Errors: SP013 invalid argument.
create or replace function seapost.projection_follow_v1(p_name text, p_version text, p_follower uuid, p_lease interval)
returns uuid
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_version seapost.projection_version;
    v_now constant timestamptz := seapost.clock_now();
begin
    if p_follower is null or (p_lease between interval '0' and interval '1 hour') is not true then
        raise exception using errcode = 'SP013', message = 'p_follower must not be null, and p_lease 0 to 1 hour';
    end if;
    update seapost.projection_version as v set follower = p_follower, followed_until = v_now + p_lease
    where v.projection_name = p_name and v.projection_version = p_version and v.state <> 'retired'
      and (v.follower is null or v.follower = p_follower or v.followed_until <= v_now)
    returning v.* into v_version;
    -- A cutover begins under this row's lock, so the next statement sees it.
    if not found or p_lease = interval '0' or v_version.state = 'building' or exists (
        select from seapost.projection_cutover as c
        where c.projection_name = p_name and c.to_version = p_version and c.phase <> 'switched') then
        return null;
    end if;
    if v_version.claim_token is null then
        update seapost.projection_version as v set claim_token = gen_random_uuid()
        where v.projection_name = p_name and v.projection_version = p_version
        returning v.claim_token into v_version.claim_token;
    end if;
    if exists (select from seapost.inbox_receipt as i
               where i.consumer = v_version.receipt_key and i.event_id = v_version.stalled_event_id) then
        update seapost.projection_version as v set stalled_event_id = null, stalled_reason = null, stalled_at = null
        where v.projection_name = p_name and v.projection_version = p_version;
    end if;
    return v_version.claim_token;
end $$;
