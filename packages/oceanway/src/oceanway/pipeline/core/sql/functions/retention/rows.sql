-- Purpose: finds the rows that a purge of these runs deletes, with referencing tables before referenced ones.
-- Locks: none.
-- Errors: none.
create or replace function core.retention_rows(p_keys text[])
returns table (name text, row_ids tid[])
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_events constant uuid[] := array(
        select unnest(array[r.run_created_event_id, w.wallet_reserved_event_id])
        from core.run as r join core.wallet_reservation as w using (run_id) where r.run_id = any (p_keys));
begin
    return query values
        ('event_source', array(select t.ctid from core.event_source as t where t.event_id = any (v_events))),
        ('wallet_reservation', array(select t.ctid from core.wallet_reservation as t where t.run_id = any (p_keys))),
        ('run', array(select t.ctid from core.run as t where t.run_id = any (p_keys)));
end $$;
