-- Purpose: trigger that refuses to commit a cancellation once a projection may have read its event.
-- SET CONSTRAINTS ALL IMMEDIATE runs the check early. The check therefore queues a probe, which runs inside it only in
-- that case, and then queues the check again. That one check covers the earliest time of the whole transaction.
-- Locks: none but the caller's.
-- Errors: 40001 an event became due before the commit.
create or replace function seapost.guard_cancelled_in_time()
returns trigger
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_earliest constant numeric := least(
        extract(epoch from new.commit_by), nullif(current_setting('seapost.commit_by', true), '')::numeric);
begin
    if tg_name = 'in_time' then
        if v_earliest <= extract(epoch from seapost.clock_now()) then
            raise exception using errcode = '40001',
                message = 'an event became due before its cancellation was committed',
                detail = 'a projection may have applied it; retry the transaction';
        end if;
        perform set_config('seapost.commit_by', v_earliest::text, true);
        update seapost.cancellation as c set replaced_by = c.replaced_by where c.event_id = new.event_id;
    elsif pg_trigger_depth() > 1 then
        set constraints seapost.in_time, seapost.in_time_probe deferred;
        update seapost.cancellation as c set commit_by = c.commit_by where c.event_id = new.event_id;
    end if;
    return null;
end $$;
