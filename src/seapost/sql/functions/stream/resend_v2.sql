-- Purpose: queues a destination's manifests from `p_first_at` to `p_last_at` for the broker again, and returns their
-- number. They include those of its former names. Unless `p_subscriber` is null, other subscribers ignore them.
-- Locks: the stream_unsent rows.
-- Errors: SP013 invalid actor.
create or replace function seapost.stream_resend_v2(
    p_destination text, p_first_at timestamptz, p_last_at timestamptz, p_actor text, p_subscriber text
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
    insert into seapost.stream_unsent as u (destination, recorded_at, due_at, subscriber)
    select m.destination, m.recorded_at, '-infinity', p_subscriber from seapost.stream_manifest as m
    where m.destination = any (seapost.stream_chains(p_destination))
      and m.recorded_at between p_first_at and p_last_at
    order by m.recorded_at
    on conflict (destination, recorded_at) do update
    set due_at = excluded.due_at, subscriber = case when u.subscriber = p_subscriber then p_subscriber end;
    get diagnostics v_count = row_count;
    perform seapost.audit_append(p_actor, 'stream.republish', format('%s: %s manifests from %s%s',
        left(p_destination, 100), v_count, seapost.archive_moment(p_first_at),
        ' for ' || left(p_subscriber, 100)), null);
    return v_count;
end $$;
