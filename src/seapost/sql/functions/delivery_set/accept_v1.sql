-- Purpose: stores a delivery set that a consumer received from its dispatcher. It is only ever a copy, so it cannot be
-- activated and takes no version from this database's own producers. Idempotent (REF-11).
-- Locks: the delivery_set_copy row.
-- Errors: SP005 invalid definition, SP013 invalid argument.
create or replace function seapost.delivery_set_accept_v1(p_candidate bytea, p_actor text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_digest constant bytea := sha256(p_candidate);
    v_document jsonb;
begin
    perform seapost.audit_check_actor(p_actor);
    if (octet_length(p_candidate) <= 1048576) is not true then
        raise exception using errcode = 'SP013', message = 'p_candidate must have at most 1 MiB';
    elsif exists (select from seapost.delivery_set_version as v where v.definition_digest = v_digest)
        or exists (select from seapost.delivery_set_copy as c where c.definition_digest = v_digest) then
        return;
    end if;
    begin
        v_document := convert_from(p_candidate, 'UTF8')::jsonb;
    exception when data_exception then
        raise exception using errcode = 'SP005', message = 'the definition must be JSON in UTF-8', detail = sqlerrm;
    end;
    perform seapost.delivery_set_check(v_document);
    if seapost.canonical_json_v1(v_document) <> p_candidate then
        raise exception using errcode = 'SP005', message = 'the definition must be in canonical form (RFC 8785)';
    end if;
    insert into seapost.delivery_set_copy (definition_digest, registered_at, source_release, candidate)
    values (v_digest, seapost.clock_now(), 'received from the dispatcher', p_candidate)
    on conflict do nothing;
    if found then
        perform seapost.audit_append(p_actor, 'delivery_set.accept', v_document ->> 'deliverySetVersion', v_digest);
    end if;
end $$;
