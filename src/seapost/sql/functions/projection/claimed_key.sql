-- Purpose: returns a projection version's receipt key after checking the rebuild's fencing token.
-- Locks: none.
-- Errors: SP030 the rebuild was taken over or paused.
create or replace function seapost.projection_claimed_key(p_name text, p_version text, p_token uuid)
returns text
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_key text;
begin
    select v.receipt_key into v_key from seapost.projection_version as v
    where v.projection_name = p_name and v.projection_version = p_version and v.claim_token = p_token;
    if not found then
        raise exception using errcode = 'SP030', message = 'the rebuild was paused or taken over by another process',
            detail = format('%s version %s', p_name, p_version);
    end if;
    return v_key;
end $$;
