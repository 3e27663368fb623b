-- Purpose: rejects new usage that is dated in the future, which no statement so far would explain.
-- Locks: none.
-- Errors: OW003.
create or replace function api.guard_past(p_occurred_at timestamptz)
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
as $$
begin
    if p_occurred_at > clock_timestamp() + interval '5 minutes' then  -- the caller's clock may be ahead
        raise exception using errcode = 'OW003', message = 'occurred_at: must not be in the future';
    end if;
end $$;
