-- Purpose: shows for `p_seconds` why a worker's policy was refused; null ends that. It expires, because a worker that
-- no longer has a policy makes no call. Each pass calls it, so it also records the time of the last pass that could
-- archive (RET-05).
-- Locks: the row of the settings.
-- Errors: none.
create or replace function seapost.retention_note_refusal_v1(p_refusal text, p_seconds float8)
returns void
language sql
security definer
set search_path = pg_catalog, pg_temp
as $$
    update seapost.retention_setting as s
    set refusal = left(p_refusal, 1000), refused_until = seapost.clock_now() + p_seconds * interval '1 second',
        maintained_at = case when p_refusal is null and not s.deletes then seapost.clock_now() else s.maintained_at end
$$;
