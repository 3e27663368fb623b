-- Purpose: starts the import of a legacy outbox. Registers its delivery set and retires it immediately, so that new
-- events cannot use it. A resumed import keeps its original delivery set (BOOT-01, AMB-40).
-- Locks: the advisory lock "bootstrap begin", to the end of the transaction; the rows inserted.
-- Errors: SP004 the version is in use; SP005 invalid definition or new destination; SP013 invalid argument.
create or replace function seapost.bootstrap_begin_v1(
    p_source_name text, p_source_table text, p_candidate bytea, p_source_release text, p_actor text)
returns int
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_migration_id int;
    v_definition_id int;
    v_new text;
begin
    if p_source_name is null or p_source_name !~ '^[a-z][a-z0-9_.-]{0,99}$' or p_source_table is null
       or length(p_source_table) not between 1 and 200 then
        raise exception using errcode = 'SP013',
            message = 'p_source_name must match [a-z][a-z0-9_.-]*, at most 100 characters; '
                'p_source_table must have 1 to 200';
    end if;
    perform pg_advisory_xact_lock(hashtextextended('seapost.bootstrap.begin', 0));
    select b.migration_id into v_migration_id from seapost.bootstrap as b where b.source_name = p_source_name;
    if found then
        perform seapost.durability_barrier();
        return v_migration_id;
    end if;
    v_definition_id := seapost.delivery_set_register_v1(p_candidate, p_source_release, p_actor);
    if (select v.status from seapost.delivery_set_version as v
        where v.definition_id = v_definition_id) <> 'registered' then
        raise exception using errcode = 'SP004',
            message = 'the delivery set version of this bootstrap is already in use',
            detail = 'give each legacy outbox its own delivery_set_version';
    end if;
    select m.destination into v_new from seapost.delivery_set_member as m
    where m.definition_id = v_definition_id and not exists (
        select from seapost.delivery_set_member as o
        where o.destination = m.destination and o.definition_id <> v_definition_id)
    limit 1;
    if found then
        raise exception using errcode = 'SP005',
            message = format('destination %s did not exist before this bootstrap', v_new);
    end if;
    update seapost.delivery_set_version as v set status = 'retired' where v.definition_id = v_definition_id;
    insert into seapost.bootstrap (definition_id, started_at, source_name, source_table)
    values (v_definition_id, seapost.clock_now(), p_source_name, p_source_table)
    returning migration_id into v_migration_id;
    insert into seapost.bootstrap_cursor (migration_id, moved_at) values (v_migration_id, seapost.clock_now());
    perform seapost.audit_append(p_actor, 'bootstrap.begin', p_source_name, sha256(p_candidate));
    return v_migration_id;
end $$;
