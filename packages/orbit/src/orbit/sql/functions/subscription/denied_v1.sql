-- Purpose: which of a server's connections would now be refused at `hello`, as positions from 1 (AUT-11, F87).
-- Locks: none
-- Errors: none
create or replace function orbit.subscription_denied_v1(p_tokens_sha256 bytea[], p_subscription_ids text[])
returns setof bigint
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    r record;
    v_token bytea;
    v_credential orbit.credentials;
begin
    for r in select * from unnest(p_tokens_sha256, p_subscription_ids) with ordinality as g (token, id, i) loop
        begin
            if (r.token = v_token) is not true then  -- neighbours with the same token share its check
                v_credential := orbit.access_check(r.token, 'events:consume');
                v_token := r.token;
            end if;
            perform orbit.subscription_read(v_credential, r.id);
        exception when sqlstate 'OB000' then  -- the whole class
            return next r.i;
        end;
    end loop;
end $$;
