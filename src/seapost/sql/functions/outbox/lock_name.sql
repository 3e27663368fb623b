-- Purpose: locks a name until the transaction ends, and returns its latest event, or null. An unused name goes to
-- `p_event_id`, if that is given. Later calls read name_turn, because each write to the unique index of names would
-- pass every row version that this transaction has left there.
-- Locks: the name.
-- Errors: 40001 above READ COMMITTED when a concurrent transaction has used the name.
create or replace function seapost.outbox_lock_name(p_name text, p_event_id uuid)
returns uuid
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_new constant uuid := coalesce(p_event_id, gen_random_uuid());
    v_holder uuid;
begin
    select t.event_id into v_holder from seapost.name_turn as t
    where t.transaction_id = pg_current_xact_id() and t.name = p_name order by t.turn desc limit 1;
    if not found then
        -- Unlike a query, an insert waits for an append of this name, and notices one outside its snapshot.
        insert into seapost.named_event as n (event_id, is_latest, name, previous)
        values (v_new, true, p_name, 'not_found')
        on conflict (name) where is_latest do update set is_latest = true
        returning nullif(n.event_id, v_new) into v_holder;
        if p_event_id is null or v_holder is not null then
            delete from seapost.named_event as n where n.event_id = v_new and p_event_id is null;
            insert into seapost.name_turn (turn, event_id, name) values (1, v_holder, p_name);
        end if;
    end if;
    return v_holder;
end $$;
