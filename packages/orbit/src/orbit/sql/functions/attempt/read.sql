-- Purpose: reads an attempt that a worker's credential may see: one of any task of the namespace in a queue of its
--   scope (TSK-16). Takes no lock; it tells the caller which rows to lock. Missing and hidden attempts raise the same
--   error.
-- Locks: none
-- Errors: OB009 missing or hidden
create or replace function orbit.attempt_read(
    p_credential orbit.credentials, p_attempt_id text, out attempt orbit.task_attempts, out task orbit.tasks
)
language plpgsql
stable
as $$
begin
    select * into attempt from orbit.task_attempts as a where a.attempt_id = p_attempt_id;
    select * into task from orbit.tasks as t where t.task_id = attempt.task_id;
    if not orbit.task_visible(p_credential, task, true) then
        raise exception using errcode = 'OB009', message = format('attempt %s was not found', left(p_attempt_id, 64));
    end if;
end $$;
