-- Purpose: records a periodic event, and returns it as stored. `p_next_at` is its first run after now. `p_occasion` is
-- apply, start or run. Another expression or time zone replaces the stored one when no run is due, and it is applied,
-- or a process starts with it and it is not the former one, or the stored one is no longer in use. It is in use while a
-- process has it, and for an hour after an apply until one does. So the newest code wins during a rollout, and the
-- running code after it. A removed schedule returns when it is applied or has been gone for an hour, without the runs
-- of its absence. `is_outdated`: the caller has another expression, and the run is from a time that a restore has
-- skipped, so the stored expression may have been replaced by then (PER-01).
-- If the former expression returns before another run was appended, it resumes at the run that it was waiting for,
-- unless that is over a day old. So a failed deployment skips no run.
-- A caller whose expression has been replaced is never told that a run is due. It takes the schedule back as above, or
-- when an applied expression has no process a minute after its run. The other expression's due runs are then dropped,
-- so `p_next_at` should be the caller's first run from the earliest of those on.
-- Locks: the schedule row.
-- Errors: SP013 invalid occasion; 23502 or 23514 another argument is invalid.
create or replace function seapost.schedule_declare_v1(
    p_application text, p_name text, p_cron text, p_timezone text, p_next_at timestamptz, p_occasion text
)
returns table (
    cron text, timezone text, next_at timestamptz, seed uuid, ticks bigint, now timestamptz, is_outdated boolean
)
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_now constant timestamptz := seapost.clock_now();
    v_rollout constant interval := '1 hour';
    v_given constant text := p_cron || ' ' || p_timezone;
    v_old seapost.schedule;
    v_new seapost.schedule;
    v_stored text;
    v_is_back boolean;
    v_is_outdated boolean := false;
    v_is_replaced boolean;
begin
    if (p_occasion in ('apply', 'start', 'run')) is not true then
        raise exception using errcode = 'SP013', message = 'p_occasion must be apply, start or run';
    end if;
    insert into seapost.schedule (application, name, cron, timezone, next_at)
    values (p_application, p_name, p_cron, p_timezone, p_next_at) on conflict do nothing;
    select s.* into strict v_old from seapost.schedule as s
    where s.application = p_application and s.name = p_name for update;
    v_new := v_old;
    v_stored := v_old.cron || ' ' || v_old.timezone;
    v_is_back := v_old.removed_at is not null and (p_occasion = 'apply' or v_old.removed_at < v_now - v_rollout);
    if v_is_back then
        v_new.removed_at := null;
    end if;
    if v_given <> v_stored and v_old.next_at <= v_now then
        v_is_outdated := exists (select from seapost.incarnation_gaps() as g
                                 where seapost.archive_border(v_old.next_at) between g.low and g.high);
    end if;
    v_is_replaced := v_given <> v_stored and not v_is_outdated and (v_given = v_old.former or p_occasion = 'run');
    if v_is_back and p_occasion <> 'run' and coalesce(v_old.seen_at <= v_now - interval '1 minute', true)
        or v_given <> v_stored and (v_old.next_at > v_now or v_is_replaced)
        and (p_next_at > v_now or v_old.last_at is null or p_next_at > v_old.last_at) and (p_occasion = 'apply'
            or v_old.held_until > v_now + interval '2 minutes' and v_old.next_at < v_now - interval '1 minute'
            or p_occasion = 'start' and v_given is distinct from v_old.former
            or coalesce(v_old.held_until <= v_now, true)) then
        select p_cron, p_timezone, p_next_at, nullif(v_stored, v_given), v_now + v_rollout, null
        into v_new.cron, v_new.timezone, v_new.next_at, v_new.former, v_new.held_until, v_new.failure;
        select false, false into v_is_outdated, v_is_replaced;
        v_new.former_next_at := case when v_old.removed_at is null then v_old.next_at end;
        if v_given = v_old.former and v_old.removed_at is null
           and v_old.former_next_at > v_now - interval '24 hours' then
            v_new.next_at := v_old.former_next_at;
        end if;
    end if;
    if p_occasion <> 'apply' then
        v_new.seen_at := v_now;
        if (v_new.cron, v_new.timezone) = (p_cron, p_timezone) then
            v_new.held_until := v_now + interval '1 minute';
        end if;
    end if;
    update seapost.schedule as s
    set cron = v_new.cron, timezone = v_new.timezone, next_at = v_new.next_at, failure = v_new.failure,
        former = v_new.former, held_until = v_new.held_until, removed_at = v_new.removed_at, seen_at = v_new.seen_at,
        former_next_at = v_new.former_next_at
    where s.application = p_application and s.name = p_name and v_new is distinct from v_old;
    return query select v_new.cron, v_new.timezone,
        greatest(v_new.next_at, case when v_is_replaced then v_now + v_new.ahead + interval '10 seconds' end),
        v_new.seed, v_new.ticks, v_now + v_new.ahead, v_is_outdated;
end $$;
