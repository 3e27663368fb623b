-- Purpose: registers a producer's delivery set in a consumer's database, even if another producer uses the same
-- version. Idempotent (REF-11).
-- Locks: those of delivery_set_register_v1, or the delivery_set_copy row.
-- Errors: SP005 invalid definition, SP013 invalid argument.
create or replace function seapost.delivery_set_copy_v1(p_candidate bytea, p_source_release text, p_actor text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform seapost.delivery_set_register_v1(p_candidate, p_source_release, p_actor);
exception when sqlstate 'SP004' then  -- raised only after all arguments were validated
    if exists (select from seapost.delivery_set_copy as c where c.definition_digest = sha256(p_candidate)) then
        -- without an INSERT, so that an application can start during a write freeze
        perform seapost.durability_barrier();
        return;
    end if;
    insert into seapost.delivery_set_copy (definition_digest, registered_at, source_release, candidate)
    values (sha256(p_candidate), seapost.clock_now(), p_source_release, p_candidate)
    on conflict do nothing;
    if found then
        perform seapost.audit_append(p_actor, 'delivery_set.copy',
            convert_from(p_candidate, 'UTF8')::jsonb ->> 'deliverySetVersion', sha256(p_candidate));
    else
        perform seapost.durability_barrier();
    end if;
end $$;
