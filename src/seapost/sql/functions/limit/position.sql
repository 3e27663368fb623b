-- Purpose: a delivery's position among those of its limit key: by priority, and then by due time, which fits 52 bits
-- until the year 2112. Position 0 is for a job that may still run. It has no settings, so that the planner inlines it.
-- Locks: none.
-- Errors: none.
create or replace function seapost.limit_position(p_lane int, p_due_at timestamptz)
returns bigint
language sql
stable
as $$
    select (case when greatest(p_lane, -1 - p_lane) >= seapost.delivery_lane_of(100) then greatest(p_lane, -1 - p_lane)
                 else seapost.delivery_lane_of(0) end::bigint << 52) + (extract(epoch from p_due_at) * 1e6)::bigint
$$;
