-- Purpose: an event's finished later generations in archive format, each with its authorization and the quarantine
-- record that it followed.
-- Locks: none.
-- Errors: none.
create or replace function seapost.archive_redeliveries(p_event_id uuid)
returns json
language plpgsql
stable
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
as $$
begin
    return (
        select json_agg(json_build_object('destination', g.destination, 'generation', g.generation, 'jobId', g.job_id,
            'createdAt', seapost.archive_moment(g.created_at), 'finishedAt', seapost.archive_moment(g.finished_at),
            'outcome', g.outcome, 'attemptId', g.attempt_id, 'receiptRef', g.receipt_ref,
            'receiptDigest', encode(g.receipt_digest, 'hex'),
            'authorization', json_build_object(
                'authorizationId', a.authorization_id, 'operatorName', a.operator_name, 'caseId', a.case_id,
                'destination', a.destination, 'grantedBy', a.granted_by, 'grantedLogin', a.granted_login,
                'grantedAt', seapost.archive_moment(a.granted_at), 'expiresAt', seapost.archive_moment(a.expires_at)),
            'quarantine', (
                select json_build_object('attemptId', q.attempt_id,
                    'quarantinedAt', seapost.archive_moment(q.quarantined_at), 'reason', q.reason,
                    'errorRef', q.error_ref, 'reviewedAt', seapost.archive_moment(q.acknowledged_at),
                    'caseId', q.case_id)
                from seapost.delivery_quarantine as q
                where q.event_id = g.event_id and q.destination = g.destination and q.generation = g.generation - 1))
            order by g.destination, g.generation)
        from seapost.delivery_generation as g
        join seapost.redelivery_authorization as a on a.authorization_id = g.authorization_id
        where g.event_id = p_event_id and g.outcome is not null);
end $$;
