-- Purpose: gives a name to an event that the caller is about to append, and returns what became of the name's previous
-- event, as outbox_cancel_v1 does. A repeat changes nothing; outbox_compare checks its name.
-- Locks: the name; with `p_replace`, those of outbox_withdraw. The caller holds the lock "delivery set".
-- Errors: SP002 a waiting event has the name, SP013 invalid name; 40001 above READ COMMITTED when a concurrent
-- transaction has used the name.
create or replace function seapost.outbox_take_name(p_event_id uuid, p_name text, p_replace boolean)
returns text
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_holder uuid;
    v_answer text;
begin
    perform seapost.outbox_check_name(p_name);
    if not seapost.outbox_is_known(p_event_id)
       and not exists (select from seapost.named_event as n where n.event_id = p_event_id) then
        insert into seapost.named_event as n (event_id, is_latest, name, previous)
        values (p_event_id, true, p_name, 'not_found')
        on conflict (name) where is_latest do update set is_latest = true
        returning n.event_id into v_holder;
    end if;
    select n.previous into v_answer from seapost.named_event as n where n.event_id = p_event_id;
    if found or v_holder is null then
        return coalesce(v_answer, 'not_found');
    elsif p_replace then
        v_answer := seapost.outbox_withdraw(v_holder, p_event_id);
    else
        v_answer := seapost.outbox_cancel_state(v_holder);
        if v_answer = 'waiting' and (seapost.projection_is_delayed(v_holder, seapost.clock_now())
                or exists (select from seapost.delivery_ready as r where r.event_id = v_holder)) then
            raise exception using errcode = 'SP002', message = format('waiting event %s has this name', v_holder),
                detail = 'replace or cancel that event';
        end if;
    end if;
    update seapost.named_event as n set is_latest = false where n.event_id = v_holder;
    insert into seapost.named_event (event_id, is_latest, name, previous)
    values (p_event_id, true, p_name, replace(v_answer, 'waiting', 'too_late'));
    return replace(v_answer, 'waiting', 'too_late');
end $$;
