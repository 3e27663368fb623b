-- Purpose: restores what archive_redeliveries wrote. Authorizations come back revoked.
-- Locks: the rows inserted.
-- Errors: none.
create or replace function seapost.archive_restore_redeliveries(p_event_ids uuid[], p_facts text[])
returns void
language sql
set search_path = pg_catalog, pg_temp
as $$
    with given as materialized (
        select u.event_id, g.* from unnest(p_event_ids, p_facts) as u (event_id, facts)
        cross join lateral jsonb_to_recordset(u.facts::jsonb -> 'redeliveries') as g (
            destination text, generation int, "jobId" uuid, "createdAt" timestamptz,
            "finishedAt" timestamptz, outcome text, "attemptId" bigint, "receiptRef" text, "receiptDigest" text,
            "authorization" jsonb, quarantine jsonb)),
    authorizations as (
        insert into seapost.redelivery_authorization (authorization_id, operator_name, case_id, destination, granted_by,
            granted_login, granted_at, expires_at, revoked_at)
        select a.*, seapost.clock_now() from given as g
        cross join lateral jsonb_to_record(g."authorization") as a ("authorizationId" uuid, "operatorName" text,
            "caseId" text, destination text, "grantedBy" text, "grantedLogin" text, "grantedAt" timestamptz,
            "expiresAt" timestamptz)
        on conflict do nothing),
    quarantines as (
        insert into seapost.delivery_quarantine (event_id, destination, generation, event_digest, attempt_id,
            quarantined_at, reason, error_ref, acknowledged_at, case_id)
        select g.event_id, g.destination, g.generation - 1, (
            select e.digest from seapost.event as e where e.event_id = g.event_id), q.*
        from given as g
        cross join lateral jsonb_to_record(g.quarantine) as q (
            "attemptId" bigint, "quarantinedAt" timestamptz, reason text, "errorRef" text, "reviewedAt" timestamptz,
            "caseId" text)
        where g.quarantine is not null)
    insert into seapost.delivery_generation (event_id, destination, generation, job_id, authorization_id,
        created_at, finished_at, outcome, attempt_id, receipt_ref, receipt_digest)
    select g.event_id, g.destination, g.generation, g."jobId", (g."authorization" ->> 'authorizationId')::uuid,
        g."createdAt", g."finishedAt", g.outcome, g."attemptId", g."receiptRef", decode(g."receiptDigest", 'hex')
    from given as g
$$;
