-- Purpose: for operators, the ID of the group of which a job is a member or the follow-up, or else null (TSK-38).
-- Locks: none.
-- Errors: none.
create or replace function seapost.task_group_of_v1(p_event_id uuid)
returns uuid
language sql
stable
security definer
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
    select g.group_id from seapost.task_group as g where g.group_id = p_event_id or g.member_ids @> array[p_event_id]
$$;
