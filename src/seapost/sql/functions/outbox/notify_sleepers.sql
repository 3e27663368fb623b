-- Purpose: sends NOTIFY, at commit, for each destination that has an idle dispatcher. Testing the advisory lock touches
-- only shared memory, while NOTIFY in every commit would halve producer throughput. Dispatchers also poll, so a lost
-- notification only delays delivery.
-- Locks: a session advisory lock on each destination, shared, released immediately.
-- Errors: none.
create or replace function seapost.outbox_notify_sleepers(p_destinations text[])
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_destination text;
    v_key bigint;
begin
    foreach v_destination in array p_destinations loop
        v_key := seapost.dispatcher_sleep_key(v_destination);
        -- Evaluated left to right.
        if not (pg_try_advisory_lock_shared(v_key) and pg_advisory_unlock_shared(v_key)) then
            perform pg_notify('seapost', v_destination);
        end if;
    end loop;
end $$;
