-- Purpose: records the routes and payload schemas of one application, for later plans. Appends never read them.
-- Idempotent. The destinations of an old type begin with `~`; they are found as text, as in stream_names.
-- Locks: the route_declaration row.
-- Errors: SP013 invalid argument.
create or replace function seapost.delivery_set_declare_v1(p_application text, p_declaration text, p_actor text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform seapost.audit_check_actor(p_actor);
    if p_application is null or p_application !~ '^[a-z][a-z0-9_.-]{0,99}$' then
        raise exception using errcode = 'SP013',
            message = 'p_application must match [a-z][a-z0-9_.-]*, at most 100 characters';
    end if;
    if p_declaration is null or octet_length(p_declaration) > 67108864
        or json_typeof(p_declaration::json) <> 'array' then
        raise exception using errcode = 'SP013', message = 'p_declaration must be a JSON array of at most 64 MiB';
    end if;
    if exists (select from seapost.route_declaration as d
               where d.application = p_application and d.declaration = p_declaration) then
        -- without an INSERT, so that an application can start during a write freeze
        perform seapost.durability_barrier();
        return;
    end if;
    insert into seapost.route_declaration as d (application, declaration, changed_at, old_kinds)
    values (p_application, p_declaration, seapost.clock_now(), array(
        select array_to_string(m.pair, ' ')
        from regexp_matches(p_declaration, '[[]"([^"]+)", "([^"]+)", [{]"destinations": [[]"~', 'g') as m (pair)))
    on conflict (application) do update
    set declaration = excluded.declaration, changed_at = excluded.changed_at, old_kinds = excluded.old_kinds
    where d.declaration <> excluded.declaration;
    if found then
        perform seapost.audit_append(p_actor, 'delivery_set.declare', p_application,
            sha256(convert_to(p_declaration, 'UTF8')));
    else
        perform seapost.durability_barrier();
    end if;
exception when invalid_text_representation then
    raise exception using errcode = 'SP013', message = 'p_declaration must be valid JSON';
end $$;
