-- Purpose: the limit key that a job was enqueued with, or null. It stands just before the task's name, which follows
-- the arguments, so no argument is mistaken for it (TSK-28). The function is one expression without settings, so that
-- the planner inlines it.
-- Locks: none.
-- Errors: none.
create or replace function seapost.limit_key_of(p_event_type text, p_envelope bytea)
returns text
language sql
immutable
parallel safe
as $$
    select case when (pg_catalog.starts_with(p_event_type, 'django.tasks.')
                      or pg_catalog.starts_with(p_event_type, 'seapost.tasks.'))
                 and pg_catalog.position(p_envelope, ',"limit":"/task/'::pg_catalog.bytea) > 0
        then pg_catalog.substring(pg_catalog.split_part(pg_catalog.encode(p_envelope, 'escape'), ',"task":"', -2),
            ',"limit":"(/task/[0-9a-f]{16}/[0-9a-f]{16})"$') end
$$;
