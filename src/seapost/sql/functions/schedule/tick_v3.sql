-- Purpose: schedule_tick_v4, except that `p_replaces_failed` overrides `p_replaces`.
-- Locks: those of schedule_tick_v4.
-- Errors: those of schedule_tick_v4.
create or replace function seapost.schedule_tick_v3(
    p_application text, p_name text, p_due_at timestamptz, p_tick_at timestamptz, p_next_at timestamptz,
    p_envelope bytea, p_generated int, p_overlap boolean, p_replaces boolean, p_replaces_failed boolean
)
returns boolean
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return seapost.schedule_tick_v4(p_application, p_name, p_due_at, p_tick_at, p_next_at, p_envelope, p_generated,
        p_overlap, p_replaces and not p_replaces_failed, p_replaces_failed);
end $$;
