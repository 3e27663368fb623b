-- Purpose: the delivery of a job, with its status and time of success. A receipt counts as the acknowledgement
-- that will follow it. To let the planner inline it, the function is one query with no search_path setting.
-- Locks: none.
-- Errors: none.
create or replace function seapost.task_delivery(p_event_id uuid)
returns table (destination text, status text, succeeded_at timestamptz)
language sql
stable
as $$
    select d.destination, case when i.event_id is null then d.status else 'acknowledged' end,
        coalesce(d.delivered_at, i.committed_at)
    from seapost.outbox_deliveries as d
    left join seapost.inbox_receipt as i on i.consumer = d.consumer_name and i.event_id = p_event_id
    where d.event_id = p_event_id
$$;
