-- Purpose: trigger that refuses to commit a cancellation once a projection may have read its event.
-- Locks: none.
-- Errors: 40001 the event became due before the commit.
create or replace function seapost.guard_cancelled_in_time()
returns trigger
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    if new.commit_by <= seapost.clock_now() then
        raise exception using errcode = '40001',
            message = format('event %s became due before its cancellation was committed', new.event_id),
            detail = 'a projection may have applied it; retry the transaction';
    end if;
    return null;
end $$;
