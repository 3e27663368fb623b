-- Purpose: stream_listed_v2 for all subscribers.
-- Locks: those of stream_listed_v2.
-- Errors: those of stream_listed_v2.
create or replace function seapost.stream_listed_v1(
    p_destination text, p_since timestamptz, p_until timestamptz, p_began_at timestamptz,
    out began_at timestamptz, out first_at timestamptz, out last_at timestamptz, out event_ids uuid[],
    out expired bigint, out expired_at timestamptz
)
returns record
language plpgsql
stable
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    select l.* into began_at, first_at, last_at, event_ids, expired, expired_at
    from seapost.stream_listed_v2(p_destination, p_since, p_until, p_began_at, null) as l;
end $$;
