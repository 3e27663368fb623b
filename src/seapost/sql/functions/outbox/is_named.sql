-- Purpose: whether a filter by type selects an event (RTY-07). `p_names` is a JSON array, or null for no filter. A name
-- is a type, with or without its @version, or the aggregate kind of a task. `*.send` is a task `send` of any module.
-- The result is null if it depends on `p_kind`, and that is null.
-- It is one expression without settings, so that the planner inlines it.
-- Locks: none.
-- Errors: none.
create or replace function seapost.outbox_is_named(p_names jsonb, p_event_type text, p_kind text)
returns boolean
language sql
immutable
parallel safe
as $$
    select p_names is null or p_names ? p_event_type or p_names ? pg_catalog.split_part(p_event_type, '@', 1)
        or (pg_catalog.starts_with(p_event_type, 'django.tasks.')
            or pg_catalog.starts_with(p_event_type, 'seapost.tasks.'))
           and (p_names ? p_kind or p_names ? ('*.' || pg_catalog.split_part(p_kind, '.', -1)))
$$;
