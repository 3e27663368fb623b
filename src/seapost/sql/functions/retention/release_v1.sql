-- Purpose: releases a legal hold and records the reason in the audit log.
-- Locks: the row of the hold.
-- Errors: SP013 invalid argument; SP021 released already.
create or replace function seapost.retention_release_v1(p_hold_id int, p_reason text, p_actor text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_hold seapost.legal_hold;
begin
    perform seapost.audit_check_actor(p_actor);
    if p_reason is null or length(p_reason) not between 1 and 400 then
        raise exception using errcode = 'SP013', message = 'p_reason must have 1 to 400 characters';
    end if;
    select h.* into v_hold from seapost.legal_hold as h where h.hold_id = p_hold_id for update;
    if not found then
        raise exception using errcode = 'SP013', message = format('legal hold %s does not exist', p_hold_id);
    elsif v_hold.released_at is not null then
        raise exception using errcode = 'SP021', message = format('legal hold %s is already released', p_hold_id),
            detail = format('by %s at %s', v_hold.released_by, v_hold.released_at);
    end if;
    update seapost.legal_hold as h set released_by = p_actor, released_at = seapost.clock_now()
    where h.hold_id = p_hold_id;
    perform seapost.audit_append(p_actor, 'retention.release', format('hold %s: %s', p_hold_id, p_reason), null);
end $$;
