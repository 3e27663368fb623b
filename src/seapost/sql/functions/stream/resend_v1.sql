-- Purpose: queues a destination's manifests from `p_first_at` to `p_last_at` for the broker again, and returns their
-- number.
-- Locks: the stream_unsent rows.
-- Errors: SP013 invalid actor.
create or replace function seapost.stream_resend_v1(
    p_destination text, p_first_at timestamptz, p_last_at timestamptz, p_actor text
)
returns int
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
declare
    v_count int;
begin
    perform seapost.audit_check_actor(p_actor);
    insert into seapost.stream_unsent (destination, recorded_at, due_at)
    select m.destination, m.recorded_at, '-infinity' from seapost.stream_manifest as m
    where m.destination = p_destination and m.recorded_at between p_first_at and p_last_at
    order by m.recorded_at
    on conflict (destination, recorded_at) do update set due_at = excluded.due_at;
    get diagnostics v_count = row_count;
    perform seapost.audit_append(p_actor, 'stream.republish', format('%s: %s manifests from %s',
        left(p_destination, 100), v_count, seapost.archive_moment(p_first_at)), null);
    return v_count;
end $$;
