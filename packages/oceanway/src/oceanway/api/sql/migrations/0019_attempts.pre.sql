-- Purpose: which attempt of a program has admitted a call or run. Such a one goes to review if it expires.

alter table api.call add column attempt_id uuid;
alter table api.run add column attempt_id uuid;

create trigger run_expired after update on api.run
    for each row when (old.outcome is null and new.outcome = 'expired' and new.attempt_id is not null)
    execute function api.guard_expired();
