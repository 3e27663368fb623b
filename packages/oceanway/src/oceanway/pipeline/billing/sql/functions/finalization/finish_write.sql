-- Purpose: stores the finish record of a work item. The caller has validated the outcome.
-- Locks: the primary key.
-- Errors: 23505 the work item is already finished, which the caller's lock and checks prevent.
create or replace function billing.finalization_finish_write(p_finish bytea)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_finish constant jsonb := convert_from(p_finish, 'UTF8')::jsonb;
begin
    insert into billing.finalization_work_finish (billing_finalization_work_ref, outcome, digest, document)
    values (v_finish ->> 'billingFinalizationWorkRef', v_finish #>> '{outcome,state}',
        v_finish ->> 'billingFinalizationWorkAttemptFinishedDigest', p_finish);
end $$;
