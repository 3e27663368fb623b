-- Purpose: returns the attempts that cannot be purged: a lane is unfinished or awaits reconciliation, or a dimension
--   has an open conflict or an event that is still in the outbox.
-- Locks: none.
-- Errors: none.
create or replace function metering.retention_in_use_v1(p_keys text[])
returns setof text
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
    select l.execution_attempt_id from metering.lane as l
    where l.execution_attempt_id = any (p_keys)
      and l.state not in ('applied', 'availability_processed', 'waiting_for_evidence', 'no_cost_evidence')
    union
    select p.execution_attempt_id from metering.settlement_pointer as p
    join metering.settlement_input_snapshot as s using (settlement_dimension_id)
    where p.execution_attempt_id = any (p_keys)
      and (exists (select from seapost.event as e where e.event_id = s.current_changed_event_id offset 0)
        or exists (
            select from metering.settlement_input_conflict as c
            where c.settlement_dimension_id = p.settlement_dimension_id and c.repaired_at is null))
$$;
