-- Purpose: finds the rows that a purge of these runs deletes, with referencing tables before referenced ones.
-- Locks: none.
-- Errors: none.
create or replace function execution.retention_rows(p_keys text[])
returns table (name text, row_ids tid[])
language plpgsql
stable
set search_path = pg_catalog, pg_temp
as $$
declare
    v_attempts constant text[] := array(
        select a.execution_attempt_id from execution.attempt as a where a.run_id = any (p_keys));
    v_events constant uuid[] := array(
        select f.closed_event_id from execution.run_finalization as f where f.run_id = any (p_keys)
        union all
        select f.finalized_event_id from execution.eligibility_fact as f
        where f.execution_attempt_id = any (v_attempts));
begin
    return query values
        ('event_source', array(select t.ctid from execution.event_source as t where t.event_id = any (v_events))),
        ('eligibility_conflict', array(select t.ctid from execution.eligibility_conflict as t
            where t.execution_attempt_id = any (v_attempts))),
        ('eligibility_fact', array(select t.ctid from execution.eligibility_fact as t
            where t.execution_attempt_id = any (v_attempts))),
        ('attempt_start', array(select t.ctid from execution.attempt_start as t
            where t.execution_attempt_id = any (v_attempts))),
        ('attempt', array(select t.ctid from execution.attempt as t where t.run_id = any (p_keys))),
        ('finalization_conflict', array(select t.ctid from execution.finalization_conflict as t
            where t.run_id = any (p_keys))),
        ('run_finalization', array(select t.ctid from execution.run_finalization as t where t.run_id = any (p_keys))),
        ('attempt_set_manifest', array(select t.ctid from execution.attempt_set_manifest as t
            where t.run_id = any (p_keys))),
        ('run_execution', array(select t.ctid from execution.run_execution as t where t.run_id = any (p_keys)));
end $$;
