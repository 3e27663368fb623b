-- Purpose: the state, last failure, return value and checkpoint of one job, as JSON; null for any other event.
-- Unlike task_read_v1, it reads neither the arguments nor every attempt, because pages poll it. A claim that only finds
-- the attempts used up has no reference, and is no failure of its own (TSK-08).
-- Locks: none.
-- Errors: none.
create or replace function seapost.task_result_v1(p_event_id uuid, p_destination text, p_kind text)
returns text
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
set plan_cache_mode = force_generic_plan
as $$
begin
    return (
        select json_build_object(
            'state', t.state, 'value', r.value, 'code', f.error_code, 'reference', f.error_ref,
            'place', (select p.place from seapost.task_place as p where p.event_id = p_event_id),
            'reason', case when f.outcome = 3 and f.error_code <> 'policy_max_attempts' then f.error_message end)
        from seapost.event as e
        cross join seapost.task_state(p_event_id, p_destination) as t (state)
        left join seapost.task_result as r on r.event_id = p_event_id
        left join lateral (
            select f.outcome, f.error_code, f.error_ref, f.error_message from seapost.delivery_attempt_finish as f
            where f.event_id = p_event_id and f.error_code is not null
              and (f.error_code <> 'policy_max_attempts' or f.error_ref is not null)
              and seapost.delivery_release_kind(f.error_code, f.error_ref, f.failure) is null
            order by f.attempt_id desc limit 1) as f on true
        where e.event_id = p_event_id and e.event_type ~ '^(seapost|django)[.]tasks[.]' and e.aggregate_kind = p_kind
          and t.state is not null);
end $$;
