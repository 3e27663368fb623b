-- Purpose: moves the cursors of the first namespace after p_after that has one behind its head (MAT-13). Returns that
--   namespace's ID, or null if there is none.
-- Locks: those of orbit.subscription_skip
-- Errors: none
create or replace function orbit.subscription_follow_v1(p_after text, out namespace_id text)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
begin
    select t.namespace_id into namespace_id from orbit.event_streams as t
    where t.namespace_id > p_after and t.last_sequence > (
        select min(s.cursor_sequence) from orbit.event_subscriptions as s
        where s.namespace_id = t.namespace_id and s.status <> 'DISABLED')
    order by t.namespace_id limit 1;
    perform orbit.subscription_skip(namespace_id, null);
end $$;
