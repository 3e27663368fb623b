-- Purpose: checks that a projection version accepts these events; every transaction that applies events calls it.
-- `p_token` is the rebuild's fencing token, or null for delivered events (AMB-39). Once a cutover has taken its
-- snapshot, the old and new versions both apply only events in it, so readers never see older data after the cutover
-- (F41). While the old version is being drained, it applies nothing (ORD-15 to ORD-18, AMB-43).
-- Locks: the advisory lock "projection claim" of the version, shared, to the end of the transaction.
-- Errors: SP013 not registered, or retired; SP030 the rebuild was taken over or paused; SP031 an event is outside the
-- cutover snapshot; SP034 a cutover is draining or restricting this version.
create or replace function seapost.projection_enter(p_name text, p_version text, p_token uuid, p_event_ids uuid[])
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_claim uuid;
    v_cutover record;
begin
    perform pg_advisory_xact_lock_shared(seapost.projection_claim_key(p_name, p_version));
    -- completeness_watched counts only writes made under this setting.
    perform set_config('seapost.projection', p_name || '@' || p_version, true);
    select v.claim_token into v_claim from seapost.projection_version as v
    where v.projection_name = p_name and v.projection_version = p_version and v.state <> 'retired';
    if not found then
        raise exception using errcode = 'SP013', message = 'the projection version is not registered or is retired',
            detail = format('%s version %s', p_name, p_version);
    end if;
    if p_token is not null and v_claim is distinct from p_token then
        raise exception using errcode = 'SP030', message = 'the rebuild was paused or taken over by another process',
            detail = format('%s version %s', p_name, p_version);
    end if;
    select c.phase, c.from_version, c.to_version into v_cutover
    from seapost.projection_cutover as c where c.projection_name = p_name and c.phase <> 'switched';
    if not found then
        return;
    end if;
    if v_cutover.from_version = p_version and v_cutover.phase = 'draining_active' then
        raise exception using errcode = 'SP034', message = 'a cutover is draining this projection version',
            detail = format('%s version %s', p_name, p_version);
    end if;
    if v_cutover.from_version = p_version and v_cutover.phase = 'catching_up'
       and not seapost.projection_within_candidate(p_name, v_cutover.to_version, p_event_ids) then
        raise exception using errcode = 'SP034',
            message = 'a cutover restricts this projection version to the events in its snapshot',
            detail = format('%s version %s', p_name, p_version);
    end if;
    if v_cutover.to_version = p_version and (p_event_ids is null or exists (
        select from unnest(p_event_ids) as u (event_id) where not exists (
            select from seapost.projection_candidate_rest as r
            where r.projection_name = p_name and r.event_id = u.event_id))) then
        if p_token is null then
            raise exception using errcode = 'SP034', message = 'a cutover has frozen this projection version',
                detail = format('%s version %s', p_name, p_version);
        end if;
        raise exception using errcode = 'SP031', message = 'an event is outside the cutover snapshot',
            detail = format('%s version %s', p_name, p_version);
    end if;
end $$;
