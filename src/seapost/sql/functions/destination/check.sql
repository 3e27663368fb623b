-- Purpose: validates an operator's command on a destination.
-- Locks: none.
-- Errors: SP012 wrong isolation level, SP013 invalid actor or unknown destination.
create or replace function seapost.destination_check(p_destination text, p_actor text)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    perform seapost.audit_check_actor(p_actor);
    if not exists (select from seapost.delivery_set_member as m where m.destination = p_destination) then
        raise exception using errcode = 'SP013',
            message = format('destination %s is not in a registered delivery set', left(p_destination, 100))
                || seapost.destination_hint_v1(p_destination);
    end if;
    if current_setting('transaction_isolation') <> 'read committed' then
        raise exception using errcode = 'SP012',
            message = 'a destination must be changed in a READ COMMITTED transaction';
    end if;
end $$;
