-- Purpose: stores the evidence of a verified import and returns it as canonical JSON. If nothing was imported since the
-- last call, returns the existing evidence. `p_accepted` lists the problems that the operator has accepted (BOOT-04,
-- BOOT-08, BOOT-09, REF-56).
-- Locks: the bootstrap_cursor row, to the end of the transaction.
-- Errors: SP013 invalid argument, or not every event passed verification.
create or replace function seapost.bootstrap_finish_v2(
    p_migration_id int, p_golden_version text, p_passed bigint, p_failed bigint, p_actor text, p_accepted jsonb)
returns bytea
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_counts jsonb;
    v_document jsonb;
    v_last bytea;
    v_evidence bytea;
    c_time constant text := 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"';
begin
    perform seapost.audit_check_actor(p_actor);
    perform from seapost.bootstrap_cursor as c where c.migration_id = p_migration_id for update;
    if not found or p_golden_version is distinct from 'jcs-sha256-v1' then
        raise exception using errcode = 'SP013',
            message = 'p_migration_id must identify a bootstrap, and p_golden_version must be jcs-sha256-v1';
    end if;
    v_counts := seapost.bootstrap_counts(p_migration_id);
    if p_failed is distinct from 0
       or p_passed is distinct from (v_counts ->> 'taken')::bigint + (v_counts ->> 'repeated')::bigint then
        raise exception using errcode = 'SP013',
            message = 'digest verification has not passed for every event of this bootstrap',
            detail = format('passed %s, failed %s, events %s, repeated %s',
                p_passed, p_failed, v_counts ->> 'taken', v_counts ->> 'repeated');
    end if;
    select jsonb_build_object(
        'range', jsonb_build_object('source', b.source_name, 'table', b.source_table,
            'rowCount', (select count(*) from seapost.bootstrap_row as r where r.migration_id = p_migration_id),
            'firstEventId', (select r.event_id from seapost.bootstrap_row as r
                             where r.migration_id = p_migration_id and r.outcome = 1 order by r.event_id limit 1),
            'lastEventId', (select r.event_id from seapost.bootstrap_row as r
                            where r.migration_id = p_migration_id and r.outcome = 1 order by r.event_id desc limit 1)),
        'counts', v_counts,
        'definitionQuad', jsonb_build_object('deliverySetVersion', v.delivery_set_version,
            'deliverySetDefinitionSchemaVersion', v.definition_schema_version,
            'deliverySetDefinitionDigestAlgorithmVersion', v.digest_algorithm_version,
            'deliverySetDefinitionDigest', encode(v.definition_digest, 'hex')),
        'setDigest', seapost.bootstrap_set_digest(p_migration_id),
        'goldenRun', jsonb_build_object('version', p_golden_version, 'passed', p_passed, 'failed', p_failed),
        'startedAt', to_char(b.started_at at time zone 'UTC', c_time)) into v_document
    from seapost.bootstrap as b
    join seapost.delivery_set_version as v on v.definition_id = b.definition_id
    where b.migration_id = p_migration_id;
    if jsonb_array_length(p_accepted) > 0 then
        v_document := v_document || jsonb_build_object('accepted', p_accepted);
    end if;
    select e.evidence into v_last from seapost.bootstrap_evidence as e
    where e.migration_id = p_migration_id order by e.evidence_id desc limit 1;
    if convert_from(v_last, 'UTF8')::jsonb - 'finishedAt' = v_document then
        return v_last;
    end if;
    v_evidence := seapost.canonical_json_v1(v_document
        || jsonb_build_object('finishedAt', to_char(seapost.clock_now() at time zone 'UTC', c_time)));
    insert into seapost.bootstrap_evidence (migration_id, recorded_at, evidence)
    values (p_migration_id, seapost.clock_now(), v_evidence);
    perform seapost.audit_append(p_actor, 'bootstrap.finish', (
        select b.source_name from seapost.bootstrap as b where b.migration_id = p_migration_id), sha256(v_evidence));
    return v_evidence;
end $$;
