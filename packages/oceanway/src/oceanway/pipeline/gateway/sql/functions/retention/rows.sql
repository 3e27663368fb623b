-- Purpose: finds the rows that a purge of these attempts deletes, with referencing tables before referenced ones.
--   Route snapshots are shared between attempts, and stay.
-- Locks: none.
-- Errors: none.
create or replace function gateway.retention_rows(p_keys text[])
returns table (name text, row_ids tid[])
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_events constant uuid[] := array(
        select s.current_changed_event_id from gateway.availability_snapshot as s
        where s.execution_attempt_id = any (p_keys));
    v_evidence constant text[] := array(
        select s.gateway_evidence_ref from gateway.availability_snapshot as s
        where s.execution_attempt_id = any (p_keys));
begin
    return query values
        ('event_source', array(select t.ctid from gateway.event_source as t where t.event_id = any (v_events))),
        ('validation_receipt', array(select t.ctid from gateway.validation_receipt as t
            where gateway.contracts_receipt_subject(t.document) = any (p_keys))),
        ('evidence_conflict', array(select t.ctid from gateway.evidence_conflict as t
            where t.execution_attempt_id = any (p_keys))),
        ('binding_conflict', array(select t.ctid from gateway.binding_conflict as t
            where t.execution_attempt_id = any (p_keys))),
        ('availability_pointer', array(select t.ctid from gateway.availability_pointer as t
            where t.execution_attempt_id = any (p_keys))),
        ('availability_snapshot', array(select t.ctid from gateway.availability_snapshot as t
            where t.execution_attempt_id = any (p_keys))),
        ('evidence_conflict_fact', array(select t.ctid from gateway.evidence_conflict_fact as t
            where t.execution_attempt_id = any (p_keys))),
        ('evidence', array(select t.ctid from gateway.evidence as t where t.gateway_evidence_ref = any (v_evidence))),
        ('route_binding', array(select t.ctid from gateway.route_binding as t
            where t.execution_attempt_id = any (p_keys)));
end $$;
