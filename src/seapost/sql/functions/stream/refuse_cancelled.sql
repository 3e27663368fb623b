-- Purpose: turns those of these events into rejections that a manifest has listed as cancelled. A copy or a backup of
-- their producer has published them all the same (DLY-02).
-- Locks: the stream_subscription rows; the caller holds the advisory lock "intake".
-- Errors: none.
create or replace function seapost.stream_refuse_cancelled(p_stream text, p_event_ids uuid[])
returns void
language plpgsql
set search_path = pg_catalog, pg_temp
set enable_seqscan = off
set jit = off
as $$
declare
    v_ids constant uuid[] := array(
        select w.event_id from seapost.stream_withdrawn as w where w.event_id = any (p_event_ids));
begin
    if v_ids = '{}' then
        return;
    end if;
    with refused as (
        delete from seapost.stream_event as e where e.event_id = any (v_ids) and e.stream || '' = p_stream
        returning e.event_id, e.envelope)
    insert into seapost.stream_rejection (received_at, event_id, stream, reason, body, digest)
    select seapost.clock_now(), r.event_id, p_stream, 'cancelled', r.envelope, sha256(r.envelope) from refused as r
    on conflict do nothing;
    update seapost.stream_subscription as s set routes_digest = null where s.stream <> p_stream;  -- their keys go on
end $$;
