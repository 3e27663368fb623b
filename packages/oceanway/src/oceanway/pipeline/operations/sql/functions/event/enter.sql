-- Purpose: begins applying an event, and checks that its run's identity matches all earlier events (OPS-14, CASE-28).
--   Causation edges cross aggregates, so changes to a projection version are serialized: per-run locks would be taken
--   in event order, and two batches could deadlock.
-- Locks: an advisory lock on the version, until the end of the transaction. Seapost has already locked the aggregates.
-- Errors: OW001 the tenant, account or reservation differs from an earlier event of this run.
create or replace function operations.event_enter(p_version text, p_payload jsonb)
returns text
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_operation_id constant text := p_payload ->> 'runId';
begin
    perform operations.event_lock(p_version);
    perform from operations.operation_identity as i
    where i.projection_version = p_version and i.operation_id = v_operation_id
      and operations.event_same_identity(i, p_payload);
    if found then
        return v_operation_id;
    end if;
    insert into operations.operation_identity (projection_version, operation_id, billing_reservation_id,
        billing_account_id, tenant_kind, tenant_id, workspace_id, project_id)
    values (p_version, v_operation_id, p_payload ->> 'billingReservationId', p_payload ->> 'billingAccountId',
        p_payload ->> 'tenantKind', p_payload ->> 'tenantId', p_payload ->> 'workspaceId', p_payload ->> 'projectId')
    on conflict do nothing;
    if not found then
        raise exception using errcode = 'OW001', message = 'the identity does not match an earlier event of this run';
    end if;
    return v_operation_id;
end $$;
