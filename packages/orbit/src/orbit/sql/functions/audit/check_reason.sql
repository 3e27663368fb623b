-- Purpose: refuses a missing, blank or overlong reason.
-- Locks: none
-- Errors: OB026
create or replace function orbit.audit_check_reason(p_reason text)
returns void
language plpgsql
immutable
as $$
begin
    if p_reason is null or p_reason !~ '\S' or char_length(p_reason) > 1000 then
        raise exception using errcode = 'OB026', message = 'reason must be 1 to 1000 characters and not blank';
    end if;
end $$;
