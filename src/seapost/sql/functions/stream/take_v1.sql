-- Purpose: stream_take_v2 for a caller that cannot tell republished events from others.
-- Locks: those of stream_take_v2.
-- Errors: those of stream_take_v2.
create or replace function seapost.stream_take_v1(
    p_stream text, p_event_ids uuid[], p_kinds text[], p_envelopes bytea[], p_manifests bytea[],
    p_rejected bytea[], p_reasons text[], p_headers text[], p_lag bigint, p_backlog_max int
)
returns text
language plpgsql
security definer
set search_path = pg_catalog, pg_temp
as $$
begin
    return seapost.stream_take_v2(p_stream, p_event_ids, p_kinds, p_envelopes, p_manifests, p_rejected, p_reasons,
        p_headers, p_lag, p_backlog_max, '{}');
end $$;
