-- Purpose: validates the actor name for an audit record.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.audit_check_actor(p_actor text)
returns void
language plpgsql
immutable
set search_path = pg_catalog, pg_temp
as $$
begin
    if p_actor is null or length(p_actor) not between 1 and 200 then
        raise exception using errcode = 'SP013', message = 'p_actor must have 1 to 200 characters';
    end if;
end $$;
