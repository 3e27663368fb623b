-- Purpose: lists up to `p_limit` unfinished deliveries of a destination with an event ID above `p_after`, in ID order.
-- The states are pending, retrying, running, interrupted (its lease has expired), scheduled, blocked and quarantined.
-- `since` is when the delivery became due, or was claimed or quarantined, and `p_since` is the earliest to list.
-- `cause` is the label of the error's reference, such as http-401, or else its code. `p_type` is a type or a task.
-- One call considers at most `p_scan` waiting and `p_scan` quarantined deliveries. If that may
-- not be all, a last row without a state has the ID to continue after. `p_key` is an aggregate ID, kind/ID or kind/.
-- The state retired lists stored events instead, with their last error and the time of their retirement.
-- `p_messages` adds the error's message, and `message_id`, a digest of it that `p_message_id` matches.
-- A follow-up that waits for its group is scheduled without a time, and `since` is when it was enqueued (TSK-38).
-- `p_narrowing` is as in task_may_match. Without `p_causes`, a last error is read only if the state depends on it.
-- Locks: none.
-- Errors: SP013 invalid argument.
create or replace function seapost.delivery_list_v3(
    p_destination text, p_states text[], p_type text, p_error_code text, p_cause text, p_key text, p_message_id text,
    p_messages boolean, p_after uuid, p_scan int, p_limit int, p_since timestamptz default null,
    p_narrowing jsonb default null, p_causes boolean default true
)
returns table (
    event_id uuid, state text, since timestamptz, available_at timestamptz, error_code text, error_ref text, cause text,
    reviewed_at timestamptz, error_message text, message_id text
)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_bitmapscan = off
set plan_cache_mode = force_custom_plan
set jit = off
as $$
#variable_conflict use_column
declare
    v_now constant timestamptz := seapost.clock_now();
    v_last constant uuid := 'ffffffff-ffff-ffff-ffff-ffffffffffff';
    v_since constant timestamptz := coalesce(p_since, '-infinity');
    v_leases constant boolean := p_states && '{running,interrupted}';
    v_waiting uuid[];
    v_quarantined uuid[];
    v_retired uuid[];
    v_follow_ups uuid[];
    v_to uuid;
begin
    if (p_scan between 1 and 100000 and p_limit >= 1 and p_after is not null
        and p_states <@ '{pending,retrying,running,interrupted,scheduled,blocked,quarantined,retired}') is not true then
        raise exception using errcode = 'SP013',
            message = 'p_scan must be 1 to 100000, p_limit at least 1, p_after not null and p_states known states';
    end if;
    select w.event_ids, w.examined_to into v_waiting, v_to from seapost.delivery_waiting_window(
        p_destination, p_states, p_type, (coalesce(p_error_code, p_cause, p_message_id) is not null)::int, p_after,
        p_scan) as w;
    v_quarantined := array(
        select q.event_id from seapost.outbox_quarantine as q
        where 'quarantined' = any (p_states) and q.event_id > p_after and q.destination = p_destination
          and (p_error_code is null or q.reason = p_error_code) and q.quarantined_at >= v_since
        order by q.event_id limit p_scan);
    if 'retired' = any (p_states) then
        v_retired := array(select g.event_id from seapost.delivery_retired as g
                           where g.event_id > p_after and g.destination = p_destination and g.retired_at >= v_since
                           order by 1 limit p_scan);
    end if;
    v_to := least(v_to, v_quarantined[p_scan], v_retired[p_scan]);
    if v_waiting || v_quarantined || v_retired = '{}' and v_to is null and not exists (
        select from seapost.delivery_lease as l where v_leases and l.destination = p_destination)
    then
        return;  -- planning the next statement would cost more than everything above
    end if;
    v_follow_ups := array(
        select w.event_id from seapost.waiting_follow_ups as w where 'scheduled' = any (p_states)
          and w.destination = p_destination and w.event_id > p_after and w.event_id <= coalesce(v_to, v_last));
    return query
    select d.event_id, e.state, coalesce(w.since, d.since), case when w.since is null then d.available_at end,
        e.code, e.ref, e.cause, d.reviewed_at,
        case when p_messages then m.error_message end, case when p_messages then m.message_id end
    from (select * from (
              select r.event_id, r.member_id, r.attempt_count, r.created_at as since, r.available_at,
                  case when r.scheduled then case when r.available_at > v_now then 'scheduled' else 'pending' end
                       when r.blocked then 'blocked'
                       when r.attempt_count = 0 then 'pending'
                       -- The times tell a snooze from a backoff, so a long list of either reads no history.
                       when r.available_at > v_now and r.created_at = r.available_at then 'pending'
                       when r.failure_count + r.lost_count = 0 then null  -- see below
                       when r.available_at > v_now and r.created_at <= v_now then 'retrying'
                       when seapost.task_is_paused(r.event_id, p_destination) then 'pending'
                       else 'retrying' end as state,
                  null as reason, null as ref, null::timestamptz as reviewed_at, null::bigint as attempt_id
              from seapost.delivery_ready as r where r.event_id = any (v_waiting) and r.destination = p_destination
              union all
              select l.event_id, l.member_id, l.attempt_count - 1,
                  (select s.started_at from seapost.delivery_attempt_start as s
                   where s.event_id = l.event_id and s.attempt_id = l.attempt_id), null,
                  case when l.expires_at > v_now then 'running' else 'interrupted' end, null, null, null, null
              from seapost.delivery_lease as l where v_leases and l.destination = p_destination
              union all
              select q.event_id, null, 0, q.quarantined_at, null, 'quarantined', q.reason, q.sanitized_error_ref,
                  q.acknowledged_at, q.attempt_id
              from seapost.outbox_quarantine as q
              where q.event_id = any (v_quarantined) and q.destination = p_destination
              union all
              select g.event_id, g.member_id, g.attempt_count, g.retired_at, null, 'retired', null, null, null, null
              from seapost.delivery_retired as g
              where g.event_id = any (v_retired) and g.destination = p_destination) as u
          where u.event_id > p_after and u.event_id <= coalesce(v_to, v_last) and u.since >= v_since
            and coalesce(u.state = any (p_states), p_states && '{pending,retrying}')
          order by u.event_id offset 0) as d
    cross join lateral (select case when d.state = 'scheduled' and d.event_id = any (v_follow_ups)
                               then seapost.retention_moment(d.event_id) end as since) as w
    left join lateral (
        select f.error_code, f.error_ref, f.outcome, s.attempt_id
        from (select s.attempt_id from seapost.delivery_attempt_start as s
              where d.attempt_count > 0 and (p_causes or d.state is null) and s.event_id = d.event_id
                and s.destination = p_destination and s.attempt_number <= d.attempt_count
              order by s.attempt_number desc) as s
        cross join lateral (
            select f.error_code, f.error_ref, f.outcome from seapost.delivery_attempt_finish as f
            where f.event_id = d.event_id and f.attempt_id = s.attempt_id
              and seapost.delivery_release_kind(f.error_code, f.error_ref, f.failure) is distinct from 'untried'
            limit 1) as f
        limit 1) as f on f.outcome in (2, 4) or d.state = 'retired'
    cross join lateral (
        -- An attempted delivery without counted failures is either an uncounted retry or a redelivery.
        select coalesce(d.state, case when x.code is null or x.ref in ('rate_limit', 'after_step', 'was_snoozed')
                                 then 'pending' else 'retrying' end) as state, x.code, x.ref,
            -- The same rule as `cause_of` in Python. A counted repetition would make the pattern much slower.
            case when strpos(reverse(x.ref), '-') between 17 and 33 and x.ref ~ '^[a-z_]+(-\w+)?-[0-9a-f]+$'
                 then left(x.ref, -strpos(reverse(x.ref), '-'))
                 when x.ref ~ '^[a-z]+(_[a-z]+)+$' then x.ref else x.code end as cause
        from (select coalesce(d.reason, f.error_code) as code, coalesce(d.ref, f.error_ref) as ref) as x) as e
    left join lateral (
        select t.error_message, left(encode(sha256(convert_to(t.error_message, 'UTF8')), 'hex'), 16) as message_id
        from seapost.delivery_attempt_finish as t
        where (p_messages or p_message_id is not null) and t.event_id = d.event_id
          and t.attempt_id = coalesce(d.attempt_id, f.attempt_id) limit 1) as m on true
    where e.state = any (p_states) and (p_message_id is null or m.message_id = p_message_id)
      and (p_key is null or (select p_key in (v.aggregate_id, v.aggregate_kind || '/' || v.aggregate_id,
                                              v.aggregate_kind || '/')
                             from seapost.event as v where v.event_id = d.event_id limit 1))
      and (p_narrowing is null or (
          select seapost.task_may_match(p_narrowing, v.event_type, v.aggregate_kind, v.envelope)
          from seapost.event as v where v.event_id = d.event_id limit 1) is not false)
      and (p_error_code is null or e.code = p_error_code) and (p_cause is null or e.cause = p_cause)
      and (p_type is null or (select seapost.outbox_is_named(to_jsonb(array[p_type]), t.event_type, v.aggregate_kind)
          from seapost.delivery_set_member as t left join seapost.event as v on v.event_id = d.event_id
          where t.member_id = coalesce(d.member_id,
          (select g.member_id from seapost.delivery_generation as g
           where g.event_id = d.event_id and g.destination = p_destination order by g.generation desc limit 1),
          (select o.member_id from seapost.delivery as o
           where o.event_id = d.event_id and o.destination = p_destination limit 1)) limit 1))
    order by d.event_id limit p_limit;
    if v_to is not null then
        event_id := v_to;
        return next;
    end if;
end $$;
