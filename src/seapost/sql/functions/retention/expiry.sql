-- Purpose: the time before which rows may expire, or null while any legal hold is active. A receipt has no event type
-- or aggregate to match a hold against.
-- Locks: the advisory lock "retention hold", which also excludes redelivery batches.
-- Errors: SP012 wrong isolation level, SP013 invalid argument, SP062 the horizon is not longer than event retention.
create or replace function seapost.retention_expiry(p_days int, p_actor text)
returns timestamptz
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
declare
    v_keep_days constant int := (select s.keep_days from seapost.retention_setting as s);
begin
    perform seapost.audit_check_actor(p_actor);
    if current_setting('transaction_isolation') <> 'read committed' then
        raise exception using errcode = 'SP012', message = 'rows must be expired in a READ COMMITTED transaction';
    elsif (p_days > v_keep_days) is not true then
        raise exception using errcode = 'SP062',
            message = format('horizon_days (%s) must exceed keep_days (%s)', p_days, v_keep_days);
    end if;
    perform pg_advisory_xact_lock(hashtextextended('seapost.retention.hold', 0));
    if exists (select from seapost.retention_holds_active(seapost.clock_now())) then
        return null;
    end if;
    return greatest(date_trunc('day', seapost.clock_now(), 'UTC') - p_days * interval '24 hours', 'epoch');
end $$;
