-- Purpose: the fast path of envelope validation. Returns true if all identifiers are printable ASCII without spaces,
-- quotes or backslashes, and the bytes equal the canonical serialization of the fields. Any other result is
-- inconclusive: the caller then runs outbox_envelope_rule and canonical_json_v1, which take twice as long.
-- Locks: none.
-- Errors: none.
create or replace function seapost.outbox_is_usual(
    p_envelope bytea, p_document jsonb, p_event_id uuid, p_occurred_at timestamptz
)
returns boolean
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_event_id constant text := p_event_id;
    v_event_type constant text := p_document ->> 'eventType';
    v_schema_version constant text := p_document ->> 'eventSchemaVersion';
    v_producer constant text := p_document ->> 'producer';
    v_occurred_at constant text := to_char(p_occurred_at at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"');
    v_kind constant text := p_document #>> '{aggregate,kind}';
    v_id constant text := p_document #>> '{aggregate,id}';
    v_revision constant text := p_document #>> '{aggregate,revision}';
    v_correlation_id constant text := p_document #>> '{correlation,correlationId}';
    v_causation_id constant text := p_document #>> '{correlation,causationId}';
    v_operation_id constant text := p_document #>> '{correlation,operationId}';
    v_trace constant text := p_document #>> '{correlation,traceparent}';
    v_tenant_id constant text := p_document #>> '{tenant,tenantId}';
    v_workspace_id constant text := p_document #>> '{tenant,workspaceId}';
    v_project_id constant text := p_document #>> '{tenant,projectId}';
    v_tenant_kind constant text := p_document #>> '{tenant,tenantKind}';
begin
    return concat(v_id, v_correlation_id, v_causation_id, v_operation_id, v_tenant_id, v_workspace_id, v_project_id)
            ~ '^[!#-\[\]-~]+$'
        and least(length(v_id), length(v_correlation_id), length(v_causation_id), length(v_operation_id),
            length(v_tenant_id), length(v_workspace_id), length(v_project_id)) > 0
        and greatest(length(v_id), length(v_correlation_id), length(v_causation_id), length(v_operation_id),
            length(v_tenant_id), length(v_workspace_id), length(v_project_id)) <= 200
        and substr(v_event_id, 15, 1) = '7' and substr(v_event_id, 20, 1) in ('8', '9', 'a', 'b')
        and concat_ws(' ', v_kind, v_producer, v_event_type, v_schema_version, v_revision)
            ~ '^[a-z][a-z0-9_.-]* [a-z][a-z0-9_.-]* [a-z][a-z0-9._-]*(@[0-9]+)? [0-9]+ [1-9][0-9]*$'
        and length(v_producer) <= 100 and length(v_event_type) <= 200 and length(v_schema_version) <= 32
        and length(v_kind) <= 200 and length(v_revision) <= 15
        and v_tenant_kind in ('organization', 'user') and jsonb_typeof(p_document -> 'payload') = 'object'
        and (v_trace is null or length(v_trace) = 55 and v_trace ~ '^00-[0-9a-f]+-[0-9a-f]+-[0-9a-f]+$'
            and substr(v_trace, 36, 1) = '-' and substr(v_trace, 53, 1) = '-'
            and substr(v_trace, 4, 32) <> repeat('0', 32) and substr(v_trace, 37, 16) <> repeat('0', 16))
        and convert_from(p_envelope, 'UTF8') = concat(
            '{"aggregate":{"id":"', v_id, '","kind":"', v_kind, '","revision":', v_revision, '},"correlation":{',
            '"causationId":"' || v_causation_id || '",', '"correlationId":"', v_correlation_id, '"',
            ',"operationId":"' || v_operation_id || '"', ',"traceparent":"' || v_trace || '"',
            '},"eventId":"', v_event_id, '","eventSchemaVersion":"', v_schema_version,
            '","eventType":"', v_event_type, '","occurredAt":"', v_occurred_at,
            '","payload":', seapost.canonical_text(p_document -> 'payload'),
            ',"producer":"', v_producer, '","tenant":{',
            '"projectId":"' || v_project_id || '",', '"tenantId":"', v_tenant_id, '","tenantKind":"', v_tenant_kind,
            '","workspaceId":"', v_workspace_id, '"}}');
end $$;
