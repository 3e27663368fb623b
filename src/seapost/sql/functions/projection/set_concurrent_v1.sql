-- Purpose: records whether a projection version takes its deliveries in any order, or in a serial queue. Changes are
-- audited (ORD-02, ORD-03).
-- Locks: the projection_concurrent row.
-- Errors: SP013 invalid argument.
create or replace function seapost.projection_set_concurrent_v1(
    p_name text, p_version text, p_is_concurrent boolean, p_actor text
)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform seapost.audit_check_actor(p_actor);
    if p_name is null or p_version is null or p_is_concurrent is null then
        raise exception using errcode = 'SP013', message = 'p_name, p_version and p_is_concurrent must not be null';
    elsif p_is_concurrent then
        insert into seapost.projection_concurrent (projection_name, projection_version) values (p_name, p_version)
        on conflict do nothing;
    else
        delete from seapost.projection_concurrent as c
        where c.projection_name = p_name and c.projection_version = p_version;
    end if;
    if found then
        perform seapost.audit_append(
            p_actor, 'projection.concurrent', p_name || '@' || p_version || '=' || p_is_concurrent, null);
    end if;
end $$;
