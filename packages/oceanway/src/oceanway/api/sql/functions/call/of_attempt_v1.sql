-- Purpose: the ID of an attempt's call: the one that call_yield_id_v1 has given it with p_prefix, or else p_call.
-- Locks: the call, if the attempt still has p_call, so that no other attempt takes that ID before the caller commits.
-- Errors: none.
create or replace function api.call_of_attempt_v1(p_call text, p_attempt uuid, p_prefix text)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform from api.call as c where c.call_id = p_call and c.attempt_id = p_attempt for no key update;
    if not found and exists (select from api.call as c where c.call_id = p_prefix || p_attempt::text) then
        return p_prefix || p_attempt::text;
    end if;
    return p_call;
end $$;
