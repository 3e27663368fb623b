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
begin
    for r in select * from unnest(p_tokens_sha256, p_subscription_ids) with ordinality as g (token, id, i) loop
        begin
            perform orbit.subscription_read(orbit.access_check(r.token, 'events:consume'), r.id);
        exception when sqlstate 'OB000' then  -- the whole class
            return next r.i;
        end;
    end loop;
end $$;
