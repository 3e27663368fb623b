-- Purpose: the first result after a subscription's cursor that it must receive, or nulls (AUT-15). To bound the scan,
--   every result of the queue after p_until counts; null means 20000 sequences after the cursor.
-- Locks: none
-- Errors: none
create or replace function orbit.subscription_next_v1(
    p_subscription orbit.event_subscriptions, p_until bigint, out sequence bigint, out created_at timestamptz
)
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set enable_sort = off
set plan_cache_mode = force_generic_plan
as $$
begin
    p_until := coalesce(p_until, p_subscription.cursor_sequence + 20000);
    select e.sequence, e.created_at into sequence, created_at from orbit.result_events as e
    where e.queue_id = p_subscription.queue_id and e.sequence > p_subscription.cursor_sequence and (
        e.sequence > p_until or orbit.subscription_matches(p_subscription.types, p_subscription.only_application_id, e))
    order by e.sequence limit 1;
end $$;
