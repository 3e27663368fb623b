-- Purpose: the names whose republications a database takes: those of its subscribers, and `*`.
-- Locks: none.
-- Errors: none.
create or replace function seapost.stream_addressees(p_subscription seapost.stream_subscription)
returns text[]
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    return array['*', p_subscription.subscriber] || array(
        select w.subscriber from seapost.stream_subscriber as w where w.stream = p_subscription.stream);
end $$;
