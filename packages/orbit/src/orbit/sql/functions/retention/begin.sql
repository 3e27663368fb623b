-- Purpose: lets this transaction delete facts and returns the policy. Retention transactions run one at a time, so
--   servers that apply the policy together cannot deadlock.
-- Locks: policy row
-- Errors: 55000 at another isolation level than READ COMMITTED
create or replace function orbit.retention_begin()
returns orbit.retention_policy
language plpgsql
as $$
declare
    v_policy orbit.retention_policy;
begin
    if current_setting('transaction_isolation') <> 'read committed' then
        raise exception using errcode = '55000', message = 'orbit: retention runs at READ COMMITTED';
    end if;
    select * into strict v_policy from orbit.retention_policy for update;
    perform set_config('orbit.retention', 'on', true);
    return v_policy;
end $$;
