-- Purpose: approves a sealed archive after a test restore, which allows its events to be purged. The evidence must come
-- from a passed drill and match the archive's manifest, count and digest (RET-07).
-- Locks: the row it inserts.
-- Errors: SP013 invalid argument; SP050 the evidence does not match, or the drill failed; SP051 the archive is unsealed
-- or does not exist.
create or replace function seapost.archive_approve_v1(p_source_id text, p_evidence bytea, p_approved_by text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_archive seapost.archive;
    v_evidence jsonb;
begin
    perform seapost.audit_check_actor(p_approved_by);
    select a.* into v_archive from seapost.archive as a where a.source_id = p_source_id and a.sealed_at is not null;
    if not found then
        raise exception using errcode = 'SP051',
            message = format('archive %s does not exist or is not sealed', left(p_source_id, 100));
    end if;
    v_evidence := convert_from(p_evidence, 'UTF8')::jsonb;
    if seapost.canonical_json_v1(v_evidence) <> p_evidence then
        raise exception using errcode = 'SP050', message = 'p_evidence must be in canonical form (RFC 8785)';
    end if;
    if v_evidence ->> 'outcome' is distinct from 'passed' then
        raise exception using errcode = 'SP050', message = 'p_evidence must come from a restore drill that passed';
    end if;
    if not exists (
            select from jsonb_array_elements(v_evidence -> 'archives') as d
            where d ->> 'sourceId' = v_archive.source_id and d ->> 'sourceKind' = v_archive.source_kind
              and d ->> 'manifestSha256' = encode(v_archive.manifest_digest, 'hex')
              and d #>> '{sourceDigest,sha256}' = encode(v_archive.source_digest, 'hex')
              and d -> 'restored' = to_jsonb(v_archive.member_count)) then
        raise exception using errcode = 'SP050', message = 'p_evidence does not match the sealed archive',
            detail = format('archive %s', v_archive.source_id);
    end if;
    insert into seapost.recovery_baseline (archive_id, manifest_digest, runtime_version, evidence,
        approved_by, approved_at)
    values (v_archive.archive_id, v_archive.manifest_digest, v_evidence ->> 'runtimeVersion', p_evidence, p_approved_by,
        seapost.clock_now());
    perform seapost.audit_append(p_approved_by, 'archive.approve', v_archive.source_id, sha256(p_evidence));
end $$;
