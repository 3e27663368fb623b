-- Purpose: marks an archive complete after its manifest is written. The manifest must match the registered name, event
-- count, digest, files and delivery sets. Idempotent.
-- Locks: the archive's row.
-- Errors: SP013 invalid argument; SP050 the manifest does not match; SP051 the archive is sealed with a different
-- manifest or does not exist.
create or replace function seapost.archive_seal_v1(p_archive_id int, p_manifest bytea, p_actor text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_archive seapost.archive;
    v_manifest jsonb;
    v_set record;
    v_files jsonb;
    v_definitions jsonb;
    v_wrong text;
begin
    perform seapost.audit_check_actor(p_actor);
    select a.* into v_archive from seapost.archive as a where a.archive_id = p_archive_id for update;
    if not found or v_archive.sealed_at is not null then
        if v_archive.manifest = p_manifest then
            return;
        end if;
        raise exception using errcode = 'SP051',
            message = 'the archive is sealed with a different manifest or does not exist';
    end if;
    v_manifest := convert_from(p_manifest, 'UTF8')::jsonb;
    if seapost.canonical_json_v1(v_manifest) <> p_manifest then
        raise exception using errcode = 'SP050', message = 'the manifest must be in canonical form (RFC 8785)';
    end if;
    select d.* into v_set from seapost.archive_digest(p_archive_id) as d;
    select jsonb_agg(jsonb_build_object('name', f.name, 'bytes', f.byte_count, 'sha256', encode(f.file_digest, 'hex'),
        'lines', f.member_count)
        order by f.file_number) into v_files from seapost.archive_file as f where f.archive_id = p_archive_id;
    select coalesce(jsonb_agg(encode(d.definition_digest, 'hex') order by d.delivery_set_version), '[]')
    into v_definitions
    from seapost.archive_definitions_v1(p_archive_id) as d;
    v_wrong := case
        when (v_manifest ->> 'sourceKind', v_manifest ->> 'sourceId') is distinct from (v_archive.source_kind,
            v_archive.source_id) then 'sourceId'
        when v_set.member_count = 0 or v_set.member_count <> v_archive.registered_count
            or to_jsonb(v_set.member_count) is distinct from v_manifest -> 'count' then 'count'
        when v_manifest -> 'sourceDigest' is distinct from jsonb_build_object(
            'kind', 'members', 'algorithmVersion', 'sha256-groups-v1', 'sha256', encode(v_set.digest, 'hex'))
                then 'sourceDigest'
        when (select jsonb_agg(f) from jsonb_array_elements(v_manifest -> 'files') as f
              where f ->> 'name' <> 'definitions.jsonl.zst')
            is distinct from v_files then 'files'
        when (select coalesce(jsonb_agg(q -> 'deliverySetDefinitionDigest'), '[]')
              from jsonb_array_elements(v_manifest -> 'definitionQuads') as q)
            is distinct from v_definitions then 'definitionQuads'
    end;
    if v_wrong is not null then
        raise exception using errcode = 'SP050',
            message = format('the manifest does not match the registered archive: %s', v_wrong),
            detail = format('archive %s', v_archive.source_id);
    end if;
    update seapost.archive as a set sealed_at = seapost.clock_now(), member_count = v_set.member_count,
        source_digest = v_set.digest, manifest = p_manifest
    where a.archive_id = p_archive_id;
    perform seapost.audit_append(p_actor, 'archive.seal', v_archive.source_id, sha256(p_manifest));
end $$;
