-- Purpose: the ID of the namespace with this name.
-- Locks: none
-- Errors: OB026 unknown name
create or replace function orbit.namespace_named(p_name text)
returns text
language plpgsql
stable
as $$
declare
    v_id text := (select n.namespace_id from orbit.namespaces as n where n.name = p_name);
begin
    if v_id is null then
        raise exception using errcode = 'OB026', message = format('namespace %s does not exist', left(p_name, 64));
    end if;
    return v_id;
end $$;
