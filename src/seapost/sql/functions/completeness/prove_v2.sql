-- Purpose: checks the completeness of a projection version in the caller's snapshot and stores the proof. `p_semantic`
-- is the semantic check's result from the same snapshot: {id, version, digest, state, resultDigest}. `p_rehash`
-- recomputes all digests from the data. During a cutover, the proof covers exactly the cutover snapshot (ORD-05,
-- ORD-10, SEC-19). `p_producers` has a {name, isCovered, ...} for each other database that was compared with this one's
-- source before that snapshot; the proof lists them, and is complete only if all are covered.
-- Locks: none.
-- Errors: SP012 not REPEATABLE READ; SP013 invalid argument.
create or replace function seapost.completeness_prove_v2(
    p_name text, p_version text, p_semantic jsonb, p_rehash boolean, p_producers jsonb
)
returns bytea
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_inputs jsonb;
    v_result record;
    v_candidate constant bytea := sha256(seapost.completeness_candidate(p_name, p_version));
    v_definition bytea;
    v_snapshot_id constant uuid := gen_random_uuid();
    v_now constant timestamptz := seapost.clock_now();
    v_manifest bytea;
begin
    perform seapost.completeness_check_semantic(p_semantic);
    if jsonb_typeof(p_producers) is distinct from 'array' or exists (
        select from jsonb_array_elements(p_producers) as p (one)
        where (jsonb_typeof(p.one -> 'name'), jsonb_typeof(p.one -> 'isCovered'))
            is distinct from ('string', 'boolean')) then
        raise exception using errcode = 'SP013', message = 'p_producers must be an array of {name, isCovered}';
    end if;
    v_inputs := seapost.completeness_measure(p_name, p_version) || jsonb_build_object('producers', p_producers)
        || jsonb_build_object('semanticCheck',
            jsonb_build_object('state', p_semantic -> 'state', 'digest', p_semantic -> 'resultDigest'));
    if p_rehash then
        v_inputs := v_inputs || jsonb_build_object('rehashed', seapost.completeness_rehash(p_name, p_version,
            (select v.receipt_key from seapost.projection_version as v
             where v.projection_name = p_name and v.projection_version = p_version)));
    end if;
    select * into v_result from seapost.completeness_judged(v_inputs);
    v_definition := seapost.completeness_definition_digest(p_name, p_version, p_semantic);
    v_manifest := seapost.canonical_json_v1(v_inputs
        || seapost.completeness_context(p_name, p_version, v_inputs) || jsonb_build_object(
        'completenessProofManifestSchemaVersion', '1', 'snapshotId', v_snapshot_id,
        'evaluatedAt', to_char(v_now at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'),
        'projectionName', p_name, 'projectionVersion', p_version,
        'queryDefinition', jsonb_build_object('id', 'seapost.completeness', 'version', '2',
            'digest', encode(v_definition, 'hex')),
        'semanticDefinition', p_semantic - 'state' - 'resultDigest',
        'candidateDigest', coalesce(encode(v_candidate, 'hex'), 'none'),
        'rehashed', coalesce(v_inputs -> 'rehashed', '"not_asked"'),
        'integrity', v_result.integrity, 'result', v_result.completeness));
    insert into seapost.completeness_snapshot (snapshot_id, evaluated_at, projection_name,
        projection_version, definition_digest, candidate_digest, result, manifest)
    values (v_snapshot_id, v_now, p_name, p_version, v_definition, v_candidate, v_result.completeness, v_manifest);
    return v_manifest;
end $$;
