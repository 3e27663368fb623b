-- Purpose: if p_own_results, limits a credential that this transaction has issued to its application's results
--   (AUT-15). Takes and returns its body.
-- Locks: none.
-- Errors: none.
create or replace function orbit.credential_mark(p_body text, p_own_results boolean)
returns text
language plpgsql
as $$
begin
    if not p_own_results then
        return p_body;
    end if;
    update orbit.credentials as c set own_results = true where c.credential_id = p_body::json ->> 'credential_id';
    perform orbit.audit_write(p_body::json ->> 'namespace_id', null, 'credential.limited', 'credential',
        p_body::json ->> 'credential_id', '{"own_results":true}');
    return left(p_body, -1) || ',"own_results":true}';
end $$;
