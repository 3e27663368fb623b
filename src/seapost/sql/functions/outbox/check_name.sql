-- Purpose: rejects an invalid name of an event.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.outbox_check_name(p_name text)
returns void
language plpgsql
immutable
set search_path = pg_catalog, pg_temp
as $$
begin
    if seapost.outbox_is_identifier(p_name) is not true then
        raise exception using errcode = 'SP013',
            message = 'a name must have 1 to 200 characters in NFC, without control characters or outer white space';
    end if;
end $$;
