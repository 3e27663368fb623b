-- Purpose: cancels a waiting event in the caller's transaction. Pass its ID, or a name to cancel the latest event of
-- that name. Returns `cancelled` or `already_cancelled` if no consumer will get it; `too_late`, and changes nothing, if
-- a dispatcher has claimed it for any destination, or it is due and a projection reads its type; or `not_found`
-- (DLY-02).
-- Locks: the advisory lock "delivery set", shared; the name; those of outbox_withdraw.
-- Errors: SP013 invalid argument; 40001 above READ COMMITTED when a concurrent transaction has changed the name or the
-- deliveries, or at commit when an event that a projection reads has become due.
create or replace function seapost.outbox_cancel_v1(p_event_id uuid default null, p_name text default null)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if num_nonnulls(p_event_id, p_name) <> 1 then
        raise exception using errcode = 'SP013', message = 'pass either p_event_id or p_name';
    end if;
    perform pg_advisory_xact_lock_shared(seapost.delivery_set_lock_key());
    if p_name is not null then
        perform seapost.outbox_check_name(p_name);
        p_event_id := seapost.outbox_lock_name(p_name, null);
    end if;
    return seapost.outbox_withdraw(p_event_id, null);
end $$;
