-- Purpose: checks that the closure fact and attempt set match each other and the run's admission, and that the set
--   equals the stored attempts. The caller has locked the run, so no attempt can be added (APP-19, APP-20).
-- Locks: none.
-- Errors: OW002 the attempt set is stale; OW003 inconsistent documents.
create or replace function execution.run_check_closure(p_set jsonb, p_fact jsonb, p_admission jsonb)
returns void
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
begin
    if exists (
        select from unnest(array['tenantKind', 'tenantId', 'workspaceId', 'projectId', 'billingAccountId',
            'billingReservationId', 'runId', 'runAdmissionManifestRef', 'runAdmissionManifestSchemaVersion',
            'runAdmissionManifestDigestAlgorithmVersion', 'runAdmissionManifestDigest']) as f (field)
        where p_fact -> f.field is distinct from p_admission -> f.field)
        or exists (
            select from unnest(array['runId', 'attemptSetManifestRef', 'attemptSetManifestSchemaVersion',
                'attemptSetManifestDigestAlgorithmVersion', 'attemptSetManifestDigest', 'attemptCount']) as f (field)
            where p_fact -> f.field is distinct from p_set -> f.field) then
        raise exception using errcode = 'OW003', message = 'the closure, attempt set and admission must match';
    end if;
    if p_set -> 'attempts' is distinct from execution.run_attempts(p_fact ->> 'runId') then
        raise exception using errcode = 'OW002', message = 'the attempt set no longer matches the run';
    end if;
end $$;
