-- Purpose: stops a running job permanently. Deliveries that it has queued are still delivered. Idempotent.
-- Locks: the job's row.
-- Errors: SP013 invalid argument.
create or replace function seapost.redelivery_cancel_v1(p_job_id uuid, p_actor text)
returns void
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    perform seapost.audit_check_actor(p_actor);
    update seapost.redelivery_job as j set state = 'cancelled', ended_at = seapost.clock_now()
    where j.job_id = p_job_id and j.state = 'running';
    if found then
        perform seapost.audit_append(p_actor, 'redelivery.cancel', p_job_id::text, null);
    else
        perform seapost.durability_barrier();
    end if;
end $$;
