-- Purpose: trigger that marks, at commit, the event of a name's last turn as its latest, and deletes the turns.
-- Locks: none but the caller's.
-- Errors: none.
create or replace function seapost.guard_release_name()
returns trigger
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_latest uuid;
begin
    with ended as (delete from seapost.name_turn as t where t.transaction_id = new.transaction_id and t.name = new.name
                   returning t.turn, t.event_id)
    select e.event_id into v_latest from ended as e order by e.turn desc limit 1;
    update seapost.named_event as n set is_latest = false
    where n.name = new.name and n.is_latest and n.event_id <> v_latest;
    update seapost.named_event as n set is_latest = true where n.event_id = v_latest and not n.is_latest;
    return null;
end $$;
