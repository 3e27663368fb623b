-- Purpose: records where in the broker a batch ends; call stream_take_v3 in the same transaction. Returns false instead
-- if stream_resume_v1 has to come first. `p_offsets` is null for a batch that is read again. It also ends the wait
-- after a restore, once every producer has been heard and nothing is awaited that was known by then.
-- Locks: the advisory lock "intake"; the stream_position row.
-- Errors: none.
create or replace function seapost.stream_advance_v1(p_stream text, p_offsets jsonb, p_anchor jsonb)
returns boolean
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
set jit = off
as $$
declare
    v_own seapost.stream_position;
begin
    perform pg_advisory_xact_lock(hashtextextended('seapost.stream.intake', 0));
    select p.* into v_own from seapost.stream_position as p where p.stream = p_stream;
    if (v_own.identity, v_own.server_started_at)
        is distinct from (seapost.incarnation_identity(), pg_postmaster_start_time()) then
        return false;
    elsif p_offsets is null or v_own.is_rereading then
        return p_offsets is null and v_own.is_rereading;
    end if;
    if p_offsets <> '{}' then
        update seapost.stream_position as p set offsets = p.offsets || p_offsets, anchor = coalesce(p_anchor, p.anchor)
        where p.stream = p_stream;
    end if;
    if v_own.restored_at is null then
        return true;
    elsif v_own.heard_at is null then
        update seapost.stream_position as p set heard_at = seapost.clock_now()
        where p.stream = p_stream and (select bool_and(not c.is_stale or c.heard_at is null)
                                       from seapost.stream_source as c where c.stream = p_stream)
        returning p.heard_at into v_own.heard_at;
    end if;
    if v_own.heard_at is not null
        and not exists (select from seapost.stream_link as l
                        where l.stream = p_stream and l.state <> 'linked' and l.noticed_at <= v_own.heard_at)
        and not exists (select from seapost.stream_event as e
                        where e.stream = p_stream and e.envelope is null and e.noticed_at <= v_own.heard_at) then
        update seapost.stream_position as p set restored_at = null where p.stream = p_stream;
    end if;
    return true;
end $$;
